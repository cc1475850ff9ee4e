/*
 * Repeats the handler's answer to IN_SYNC, which the kernel asks for every read (`Transport.repeatReply`).
 * An offer ends as soon as any JavaScript runs. So the state that the answer rests on cannot have changed.
 */
#include "dmlog_connector.h"

#include <poll.h>

/* nlmsghdr, cn_msg and dm_ulog_request, as in docs/reference/wire-protocol.md. */
enum { AT_CN_ID = 16, AT_CN_SEQ = 24, AT_CN_LEN = 32, AT_SEQ = 184, AT_TYPE = 188, AT_REGION = 196 };

/* The handler sees one request in so many: it keeps the last sequence number for the next daemon. */
#define REPEATS_MAX 64
/* After a longer pause, a wake-up through the event loop costs nothing to speak of. */
#define AWAIT_MS_MAX 10

void connector_take_offer(connector *self, int count) {
  const int32_t limit = self->control[CONTROL_REPEAT_BELOW];
  if (limit <= 0) return;
  self->control[CONTROL_REPEAT_BELOW] = 0;
  /* Another request of the batch may have changed the state. */
  if (count != 1 || self->control[CONTROL_REPLIES] != REPEATED_BYTES) return;
  memcpy(self->repeat.reply, self->arena, REPEATED_BYTES);
  self->repeat.port = self->in_name[0].nl_pid;
  self->repeat.below = (uint64_t)limit;
  self->repeat.left = REPEATS_MAX;
}

static bool is_same(const connector *self, int from, int to) {
  return memcmp(self->arena + from, self->repeat.reply + from, (size_t)(to - from)) == 0;
}

bool connector_repeat(connector *self, int count) {
  uint64_t region;
  if (self->repeat.left == 0 || count != 1 || self->in[0].msg_len != REPEATED_BYTES) return false;
  memcpy(&region, self->arena + AT_REGION, sizeof region);
  if (region >= self->repeat.below || self->in_name[0].nl_pid != self->repeat.port) return false;
  if (!is_same(self, AT_CN_ID, AT_CN_SEQ) || !is_same(self, AT_CN_LEN, AT_SEQ) || !is_same(self, AT_TYPE, AT_REGION))
    return false;
  memcpy(self->repeat.reply + AT_SEQ, self->arena + AT_SEQ, AT_TYPE - AT_SEQ);
  self->repeat.left--;
  self->control[CONTROL_REPEATED]++;
  return true;
}

bool connector_await(connector *self, uint64_t now) {
  uv_loop_t *loop = self->poll.loop;
  const int timeout = uv_backend_timeout(loop); /* counts from uv_now() */
  const int64_t left = timeout < 0 ? AWAIT_MS_MAX : (int64_t)uv_now(loop) + timeout - (int64_t)(now / 1000000u);
  struct pollfd watched[] = {{self->fd, POLLIN, 0}, {uv_backend_fd(loop), POLLIN, 0}};
  return left > 0 && poll(watched, 2, left < AWAIT_MS_MAX ? (int)left : AWAIT_MS_MAX) > 0 && watched[0].revents != 0;
}
