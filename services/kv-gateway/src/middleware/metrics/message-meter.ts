import type { Counter } from "@quorate/telemetry";
import type { ApiMethod } from "../../call/api-method";
import type { StreamMethod } from "../../call/stream-method";

export interface MessageCounters {
  /** The number of messages received from clients. */
  readonly received: Counter;
  /** The number of messages sent to clients. */
  readonly sent: Counter;
  /** The byte counters, which all methods share. */
  readonly receivedBytes: Counter;
  readonly sentBytes: Counter;
}

/** Counts the protobuf messages of one method, and their bytes. */
export class MessageMeter {
  constructor(private readonly counters: MessageCounters) {}

  received(bytes: number): void {
    this.counters.received.value += 1;
    this.counters.receivedBytes.value += bytes;
  }

  sent(bytes: number, messages = 1): void {
    this.counters.sent.value += messages;
    this.counters.sentBytes.value += bytes;
  }
}

/** Counts the request and the response of each call. */
export function countedMethod(method: ApiMethod, meter: MessageMeter): ApiMethod {
  return (request, context, done) => {
    meter.received(request.length);
    return method(request, context, (outcome) => {
      if (outcome.kind === "ok") {
        meter.sent(outcome.bytes.length + (outcome.chunks?.length ?? 0));
        outcome.parts?.sizeListeners.push((bytes) => meter.sent(bytes, 0));
      }
      done(outcome);
    });
  };
}

/** Counts all messages of a stream. */
export function countedStream(method: StreamMethod, meter: MessageMeter): StreamMethod {
  return (context, sink) => {
    const call = method(context, {
      send: (response, followingBytes = 0) => {
        meter.sent(response.length, followingBytes === 0 ? 1 : 0);
        return sink.send(response, followingBytes);
      },
      sendShared: (shared) => {
        const { remaining: remainingMessagesBefore, takenBytes: takenBytesBefore } = shared;
        const canSendMore = sink.sendShared(shared);
        meter.sent(shared.takenBytes - takenBytesBefore, remainingMessagesBefore - shared.remaining);
        return canSendMore;
      },
      pause: () => sink.pause(),
      resume: () => sink.resume(),
      end: (failure) => sink.end(failure),
    });
    return {
      receive: (request) => {
        meter.received(request.length);
        call.receive(request);
      },
      endOfRequests: () => call.endOfRequests(),
      drained: () => call.drained(),
      cancel: () => call.cancel(),
    };
  };
}
