/* Parts of the addon: each function is a method of what it exports. Plain Node-API 8: one binary serves Node 20 and later. */
#ifndef DMLOG_MAPPING_H
#define DMLOG_MAPPING_H

#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#define NAPI_VERSION 8

#include <node_api.h>

napi_value mapping_ioctl(napi_env env, napi_callback_info info);
napi_value mapping_read_files(napi_env env, napi_callback_info info);
napi_value mapping_when_readable(napi_env env, napi_callback_info info);

#endif
