import { DecodeError } from "@quorate/protocol";
import { decodeWatchRequest, type WatchRequest } from "@quorate/wire";
import { definiteFailure } from "../../call/request-failure";
import { flowOfCall } from "../../call/flows";
import { type StreamMethod, ENDED_STREAM_CALL } from "../../call/stream-method";
import type { RequestTraces } from "../../middleware/tracing/request-traces";
import type { WatchApi } from "./watch-api";

/** Implements etcd's `Watch.Watch`, a bidirectional stream with any number of watchers. */
export function watchMethod(api: WatchApi, traces: RequestTraces): StreamMethod {
  return (context, sink) => {
    let isSinkFull = false;
    let hasRequestBacklog = false;
    const pauseOrResume = (): void => (isSinkFull || hasRequestBacklog ? sink.pause() : sink.resume());
    // While the client doesn't read its responses, stop reading its requests. Otherwise the responses to
    // those requests would pile up here.
    const pauseIfFull = (canSendMore: boolean): boolean => {
      if (canSendMore) return true;
      isSinkFull = true;
      pauseOrResume();
      return false;
    };
    const { requireLeader, responseBytesMax, watchable } = context;
    const stream = api.open(
      {
        takesParts: context.takesParts,
        write: (response, followingBytes) => pauseIfFull(sink.send(response, followingBytes)),
        writeShared: (shared) => pauseIfFull(sink.sendShared(shared)),
        fail: (failure) => sink.end(failure),
        busy: (isBusy) => {
          hasRequestBacklog = isBusy;
          // Resume in a microtask. This callback runs inside the scheduled work of the last request, so
          // resuming synchronously could run another stream's work and recurse without limit.
          if (hasRequestBacklog) pauseOrResume();
          else queueMicrotask(pauseOrResume);
        },
      },
      requireLeader,
      traces.watcherSpanStarter(context),
      responseBytesMax,
      watchable,
      flowOfCall(context),
    );
    if (stream === undefined) return ENDED_STREAM_CALL;
    return {
      receive: (request) => {
        let decoded: WatchRequest;
        try {
          decoded = decodeWatchRequest(request);
        } catch (error) {
          if (!(error instanceof DecodeError)) throw error;
          return stream.fail(definiteFailure("malformed", error.message));
        }
        stream.receive(decoded);
      },
      // A client that sends no more requests still gets events.
      endOfRequests: () => undefined,
      drained: () => {
        isSinkFull = false;
        pauseOrResume();
        stream.drained();
      },
      cancel: () => stream.end(),
    };
  };
}
