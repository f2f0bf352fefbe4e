import type { MemoryPressure } from "@quorate/service";
import type { ApiMethod } from "../../call/api-method";
import { tooManyRequests, type RequestFailure } from "../../call/request-failure";
import { ENDED, type StreamMethod, type StreamSink } from "../../call/stream-method";
import type { LimitListener } from "./limit-counters";

/** The calls that take memory. Deletions, compactions and revocations free some; renewals and health checks must go on. */
const GUARDED = new Set([
  "etcdserverpb.KV/Put",
  "etcdserverpb.KV/Txn",
  "etcdserverpb.KV/Range",
  "etcdserverpb.Lease/LeaseGrant",
]);
const RANGE_STREAM = "etcdserverpb.KV/RangeStream";

/** What a running call takes besides its request, roughly. */
const CALL_BYTES = 4 * 1024;
/** Bytes of running calls that are accepted while memory is short. */
const RUNNING_BYTES_MAX = 4 * 1024 * 1024;
/** A stream holds one slice at a time. */
const STREAM_BYTES = 2 * 1024 * 1024;
/** Small requests have as much room again, so that a flood of large ones can't starve them. */
const SMALL_REQUEST_BYTES = 16 * 1024;
const RETRY_MS = 100;

/**
 * Lets only few calls run while the process is short of memory, and refuses the others with "too many requests". It never refuses all:
 * the memory may be held by leases or watchers, and then stays short for long.
 */
export class MemoryGuard {
  #runningBytes = 0;

  constructor(
    private readonly memory: MemoryPressure,
    private readonly limitReached: LimitListener,
  ) {}

  /** @param name `etcdserverpb.KV/Range` */
  method(name: string, method: ApiMethod): ApiMethod {
    if (!GUARDED.has(name)) return method;
    return (request, context, done) => {
      this.memory.took(request.length);
      if (!this.memory.isShort) return method(request, context, done);
      const leave = this.#enter(request.length);
      if (leave === undefined) return void done({ kind: "failed", failure: this.#refusal() });
      const call = method(request, context, (outcome) => {
        leave();
        done(outcome);
      });
      return {
        abandon: () => {
          leave();
          call?.abandon();
        },
      };
    };
  }

  stream(name: string, method: StreamMethod): StreamMethod {
    return (context, sink) => {
      if (name !== RANGE_STREAM || !this.memory.isShort) return method(context, this.#counted(sink));
      const leave = this.#enter(STREAM_BYTES);
      if (leave === undefined) {
        sink.end(this.#refusal());
        return ENDED;
      }
      const handler = method(context, this.#counted(sink, leave));
      return {
        receive: (message) => handler.receive(message),
        endOfRequests: () => handler.endOfRequests(),
        drained: () => handler.drained(),
        cancel: () => {
          leave();
          handler.cancel();
        },
      };
    };
  }

  /** One turn may send an event to thousands of watchers, so the memory must be measured meanwhile. */
  #counted(sink: StreamSink, ended?: () => void): StreamSink {
    return {
      send: (answer) => {
        this.memory.took(answer.length);
        return sink.send(answer);
      },
      sendShared: (shared) => {
        if (shared.left > 0) this.memory.took(shared.left * shared.nextLength);
        return sink.sendShared(shared);
      },
      pause: () => sink.pause(),
      resume: () => sink.resume(),
      end: (failure) => {
        ended?.();
        sink.end(failure);
      },
    };
  }

  /** @returns An idempotent function for the end of the call; `undefined` if there is no room. */
  #enter(requestBytes: number): (() => void) | undefined {
    let bytes = requestBytes + CALL_BYTES;
    const room = requestBytes <= SMALL_REQUEST_BYTES ? 2 * RUNNING_BYTES_MAX : RUNNING_BYTES_MAX;
    if (this.#runningBytes >= room) return undefined;
    // One request may be larger than all room.
    bytes = Math.min(bytes, RUNNING_BYTES_MAX / 2);
    this.#runningBytes += bytes;
    return () => {
      this.#runningBytes -= bytes;
      bytes = 0;
    };
  }

  #refusal(): RequestFailure {
    this.limitReached("memory");
    return tooManyRequests(RETRY_MS);
  }
}
