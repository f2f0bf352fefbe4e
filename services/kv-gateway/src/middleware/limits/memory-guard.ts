import type { MemoryPressure } from "@quorate/service";
import type { Clock, Timer } from "@quorate/base";
import type { ApiMethod } from "../../call/api-method";
import { tooManyRequests, type RequestFailure } from "../../call/request-failure";
import { ENDED, type StreamMethod, type StreamSink, type StreamCall } from "../../call/stream-method";
import type { LimitListener } from "./limit-counters";

/** The calls that take memory. Deletions, compactions and revocations free some; renewals and health checks must go on. */
const GUARDED = new Set([
  "etcdserverpb.KV/Put",
  "etcdserverpb.KV/Txn",
  "etcdserverpb.KV/Range",
  "etcdserverpb.Lease/LeaseGrant",
]);
const RANGE_STREAM = "etcdserverpb.KV/RangeStream";

const PACED = new Set([RANGE_STREAM, "etcdserverpb.Watch/Watch", "etcdserverpb.Maintenance/Snapshot"]);
/** What these streams send together while memory is short. */
const PACE = { bytes: 512 * 1024, ms: 10 };
const NOTHING = (): void => undefined;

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
  /** Streams that wait for their turn to send, and the bytes that were sent in this turn. */
  readonly #paused = new Set<() => void>();
  #sentBytes = 0;
  #timer: Timer | undefined;

  constructor(
    private readonly memory: MemoryPressure,
    private readonly clock: Clock,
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
    if (!PACED.has(name)) return method;
    return (context, sink) => {
      const leave = name === RANGE_STREAM && this.memory.isShort ? this.#enter(STREAM_BYTES) : NOTHING;
      if (leave === undefined) {
        sink.end(this.#refusal());
        return ENDED;
      }
      const goOn = (): void => call.drained();
      const ended = (): void => {
        leave();
        this.#paused.delete(goOn);
      };
      const call: StreamCall = method(context, this.#paced(sink, goOn, ended));
      return {
        receive: (message) => call.receive(message),
        endOfRequests: () => call.endOfRequests(),
        drained: () => {
          this.#paused.delete(goOn);
          call.drained();
        },
        cancel: () => {
          ended();
          call.cancel();
        },
      };
    };
  }

  /** One turn may send an event to thousands of watchers. While memory is short they take turns, so that the sockets free some meanwhile. */
  #paced(sink: StreamSink, goOn: () => void, ended: () => void): StreamSink {
    const sent = (bytes: number, isReading: boolean): boolean => {
      this.memory.took(bytes);
      if (!isReading) this.#paused.delete(goOn); // it goes on when its client reads
      if (!isReading || !this.memory.isShort) return isReading;
      this.#timer ??= this.clock.setTimer(PACE.ms, () => this.#nextTurn());
      this.#sentBytes += bytes;
      if (this.#sentBytes <= PACE.bytes) return true;
      this.#paused.add(goOn);
      return false;
    };
    return {
      send: (answer) => sent(answer.length, sink.send(answer)),
      sendShared: (shared) =>
        sent(shared.left > 0 ? shared.left * shared.nextLength : 0, sink.sendShared(shared)),
      pause: () => sink.pause(),
      resume: () => sink.resume(),
      end: (failure) => {
        ended();
        sink.end(failure);
      },
    };
  }

  #nextTurn(): void {
    this.#timer = undefined;
    this.#sentBytes = 0;
    for (const goOn of this.#paused) {
      if (this.#sentBytes > PACE.bytes) break;
      this.#paused.delete(goOn);
      goOn();
    }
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
