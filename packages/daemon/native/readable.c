/*
 * whenReadable(fd, done): calls `done` once, when poll(2) finds `fd` readable or in error. The wait keeps no
 * process alive. `fd` must stay open until then, and can have one wait at a time.
 */
#include "dmlog_mapping.h"

#include <stdlib.h>
#include <uv.h>

struct wait {
  uv_poll_t poll;
  napi_env env;
  napi_ref done;
  napi_async_cleanup_hook_handle hook;
};

static void on_closed(uv_handle_t *handle) {
  struct wait *wait = (struct wait *)handle;
  if (wait->hook != NULL) napi_remove_async_cleanup_hook(wait->hook);
  free(wait);
}

static void end(struct wait *wait) {
  if (uv_is_closing((uv_handle_t *)wait)) return;
  if (wait->done != NULL) napi_delete_reference(wait->env, wait->done);
  uv_close((uv_handle_t *)wait, on_closed);
}

static void on_cleanup(napi_async_cleanup_hook_handle hook, void *wait) {
  (void)hook;
  end(wait);
}

static void on_readable(uv_poll_t *poll, int status, int events) {
  (void)status;
  (void)events;
  struct wait *wait = (struct wait *)poll;
  napi_env env = wait->env;
  napi_handle_scope scope;
  napi_value done = NULL, receiver = NULL, result;
  if (napi_open_handle_scope(env, &scope) != napi_ok) return;
  napi_get_reference_value(env, wait->done, &done);
  napi_get_global(env, &receiver);
  /* First, so that `done` can wait for the same descriptor again. */
  end(wait);
  if (napi_make_callback(env, NULL, receiver, done, 0, NULL, &result) == napi_pending_exception &&
      napi_get_and_clear_last_exception(env, &result) == napi_ok) {
    napi_fatal_exception(env, result);
  }
  napi_close_handle_scope(env, scope);
}

napi_value mapping_when_readable(napi_env env, napi_callback_info info) {
  size_t argc = 2;
  napi_value argv[2];
  int32_t fd;
  uv_loop_t *loop;
  napi_valuetype done_type = napi_undefined;
  if (napi_get_cb_info(env, info, &argc, argv, NULL, NULL) != napi_ok || argc != 2 ||
      napi_get_value_int32(env, argv[0], &fd) != napi_ok || fd < 0 || napi_typeof(env, argv[1], &done_type) != napi_ok ||
      done_type != napi_function || napi_get_uv_event_loop(env, &loop) != napi_ok) {
    napi_throw_type_error(env, "ERR_INVALID_ARG_VALUE", "whenReadable(fd, done): a descriptor, a function");
    return NULL;
  }
  struct wait *wait = calloc(1, sizeof *wait);
  int error = wait == NULL ? UV_ENOMEM : uv_poll_init(loop, &wait->poll, fd);
  if (error != 0) {
    free(wait);
  } else {
    wait->env = env;
    uv_unref((uv_handle_t *)wait);
    const bool is_ready = napi_create_reference(env, argv[1], 1, &wait->done) == napi_ok &&
                          napi_add_async_cleanup_hook(env, on_cleanup, wait, &wait->hook) == napi_ok;
    error = is_ready ? uv_poll_start(&wait->poll, UV_READABLE, on_readable) : UV_ENOMEM;
    if (error != 0) end(wait);
  }
  if (error != 0) napi_throw_error(env, uv_err_name(error), "whenReadable: the descriptor cannot be polled");
  return NULL;
}
