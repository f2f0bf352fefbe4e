import { DecodeError } from "@quorate/protocol";
import { decodeWatchRequest, type WatchRequest } from "@quorate/wire";
import { definiteFailure } from "../../call/request-failure";
import { flowOfCall } from "../../call/flows";
import { type StreamMethod, ENDED_STREAM_CALL } from "../../call/stream-method";
import type { RequestTraces } from "../../middleware/tracing/request-traces";
import type { WatchApi } from "./watch-api";

/** `Watch.Watch`: a stream with any number of watchers. */
export function watchMethod(api: WatchApi, traces: RequestTraces): StreamMethod {
  return (context, sink) => {
    let isFull = false;
    let isBusy = false;
    const pauseOrResume = (): void => (isFull || isBusy ? sink.pause() : sink.resume());
    // A client that doesn't read can't send requests either, or their responses would pile up here.
    const pauseIfFull = (canSendMore: boolean): boolean => {
      if (canSendMore) return true;
      isFull = true;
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
        busy: (busy) => {
          isBusy = busy;
          // Resuming synchronously, inside the scheduled work of the last request, could run another stream's
          // work, and so on in an unlimited recursion.
          if (isBusy) pauseOrResume();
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
        isFull = false;
        pauseOrResume();
        stream.drained();
      },
      cancel: () => stream.end(),
    };
  };
}
