/*
 * Calls on the thread pool, for what may wait for a lock of the kernel. Each call reads and fills in `bytes`, and
 * then `done` gets 0 or a positive errno.
 */
#include "dmlog_mapping.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { SLOT_BYTES = 512 };

struct call {
  napi_async_work work;
  napi_ref done;
  /* Keeps the memory where it is until the call has ended. */
  napi_ref bytes;
  void *memory;
  size_t length;
  unsigned long request;
  int fd;
  int error_number;
};

static void run_ioctl(napi_env env, void *data) {
  (void)env;
  struct call *call = data;
  /* Not ioctl(): the C libraries do not agree on the type of its second argument. */
  call->error_number = syscall(SYS_ioctl, call->fd, call->request, call->memory) < 0 ? errno : 0;
}

static void run_reads(napi_env env, void *data) {
  (void)env;
  struct call *call = data;
  for (size_t at = 0; at + SLOT_BYTES <= call->length; at += SLOT_BYTES) {
    char *slot = (char *)call->memory + at;
    slot[SLOT_BYTES - 1] = '\0';
    const long fd = syscall(SYS_openat, AT_FDCWD, slot, O_RDONLY | O_CLOEXEC);
    int32_t result = fd < 0 ? -1 : syscall(SYS_read, fd, slot + sizeof result, SLOT_BYTES - sizeof result);
    if (result < 0) result = -errno;
    if (fd >= 0) syscall(SYS_close, fd);
    memcpy(slot, &result, sizeof result);
  }
}

static void on_ended(napi_env env, napi_status status, void *data) {
  struct call *call = data;
  napi_value done = NULL, receiver, error_number, result;
  napi_get_reference_value(env, call->done, &done);
  napi_get_undefined(env, &receiver);
  napi_create_int32(env, status == napi_ok ? call->error_number : ECANCELED, &error_number);
  napi_delete_reference(env, call->done);
  napi_delete_reference(env, call->bytes);
  napi_delete_async_work(env, call->work);
  free(call);
  if (done != NULL) napi_call_function(env, receiver, done, 1, &error_number, &result);
}

/* Starts `run`. False: `bytes` is no Uint8Array or is empty, or `done` is no function. */
static bool queue(napi_env env, struct call init, napi_async_execute_callback run, napi_value bytes, napi_value done) {
  napi_value name;
  napi_typedarray_type array_type;
  napi_valuetype done_type = napi_undefined;
  if (napi_get_typedarray_info(env, bytes, &array_type, &init.length, &init.memory, NULL, NULL) != napi_ok ||
      array_type != napi_uint8_array || init.length == 0 || napi_typeof(env, done, &done_type) != napi_ok ||
      done_type != napi_function) {
    return false;
  }
  struct call *call = calloc(1, sizeof *call);
  if (call == NULL) {
    napi_throw_error(env, "ENOMEM", "no memory for a call on the thread pool");
    return true;
  }
  *call = init;
  if (napi_create_string_utf8(env, "dmlog call", NAPI_AUTO_LENGTH, &name) != napi_ok ||
      napi_create_reference(env, bytes, 1, &call->bytes) != napi_ok ||
      napi_create_reference(env, done, 1, &call->done) != napi_ok ||
      napi_create_async_work(env, NULL, name, run, on_ended, call, &call->work) != napi_ok ||
      napi_queue_async_work(env, call->work) != napi_ok) {
    if (call->work != NULL) napi_delete_async_work(env, call->work);
    if (call->bytes != NULL) napi_delete_reference(env, call->bytes);
    if (call->done != NULL) napi_delete_reference(env, call->done);
    free(call);
    napi_throw_error(env, "ENOMEM", "the thread pool did not take a call");
  }
  return true;
}

/* ioctl(fd, request, bytes, done), for /dev/mapper/control. mapper-control.ts says what may be asked. */
napi_value mapping_ioctl(napi_env env, napi_callback_info info) {
  size_t argc = 4;
  napi_value argv[4];
  int32_t fd;
  uint32_t request;
  if (napi_get_cb_info(env, info, &argc, argv, NULL, NULL) != napi_ok || argc != 4 ||
      napi_get_value_int32(env, argv[0], &fd) != napi_ok || napi_get_value_uint32(env, argv[1], &request) != napi_ok ||
      !queue(env, (struct call){.request = request, .fd = fd}, run_ioctl, argv[2], argv[3])) {
    napi_throw_type_error(env, "ERR_INVALID_ARG_VALUE", "ioctl(fd, request, bytes, done): a descriptor, a number, a Uint8Array, a function");
  }
  return NULL;
}

/*
 * readFiles(bytes, done), for sysfs. Each slot of `bytes` holds a path that ends in NUL. It is replaced by the
 * result of one read: an int32 with the length or a negative errno, and the text.
 */
napi_value mapping_read_files(napi_env env, napi_callback_info info) {
  size_t argc = 2;
  napi_value argv[2];
  if (napi_get_cb_info(env, info, &argc, argv, NULL, NULL) != napi_ok || argc != 2 ||
      !queue(env, (struct call){0}, run_reads, argv[0], argv[1])) {
    napi_throw_type_error(env, "ERR_INVALID_ARG_VALUE", "readFiles(bytes, done): a Uint8Array, a function");
  }
  return NULL;
}
