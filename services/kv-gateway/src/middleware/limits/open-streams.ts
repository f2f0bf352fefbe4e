import type { ClientMemory } from "@quorate/memory";
import { definiteFailure } from "../../call/request-failure";
import { flowOfCall } from "../../call/flows";
import { ENDED_STREAM_CALL, type StreamMethod } from "../../call/stream-method";

/** The estimated memory of one open streaming call, including its HTTP/2 stream and the method's state. */
const OPEN_STREAM_MEMORY_BYTES = 5 * 1024;

/**
 * Wraps a streaming method so that each open stream is charged to its client's memory. A new stream is
 * refused if no memory is left for it.
 */
export function withinMemory(methodName: string, method: StreamMethod, memory: ClientMemory): StreamMethod {
  return (context, sink) => {
    // Each method is counted separately, so that a connection with many watchers can still renew its leases.
    const [client, connection] = flowOfCall(context);
    const flow = [client, `${connection} ${methodName}`] as const;
    const refusal = memory.findRefusal(flow, OPEN_STREAM_MEMORY_BYTES);
    if (refusal !== undefined) {
      sink.end(definiteFailure("too-many-streams", refusal));
      return ENDED_STREAM_CALL;
    }
    memory.charge(flow, OPEN_STREAM_MEMORY_BYTES);
    let isOpen = true;
    const releaseMemory = (): void => {
      if (isOpen) memory.charge(flow, -OPEN_STREAM_MEMORY_BYTES);
      isOpen = false;
    };
    const call = method(context, {
      send: (response, followingBytes) => sink.send(response, followingBytes),
      sendShared: (shared) => sink.sendShared(shared),
      pause: () => sink.pause(),
      resume: () => sink.resume(),
      end: (failure) => {
        releaseMemory();
        sink.end(failure);
      },
    });
    return {
      receive: (request) => call.receive(request),
      endOfRequests: () => call.endOfRequests(),
      drained: () => call.drained(),
      cancel: () => {
        releaseMemory();
        call.cancel();
      },
    };
  };
}
