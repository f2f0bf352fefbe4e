import type { MemoryPressure } from "@quorate/memory";
import type { Clock, Timer } from "@quorate/base";
import { FairQueue, type Ticket } from "@quorate/fair";
import { findOperation } from "@quorate/protocol";
import { flowOfCall } from "../../call/flows";
import type { StreamMethod, StreamSink, StreamCall } from "../../call/stream-method";
import type { LimitListener } from "./limit-counters";

const RANGE_STREAM = "etcdserverpb.KV/RangeStream";

/**
 * The rate at which all large streams together may send while memory is short: `bytes` per interval of `ms`.
 */
const PACE = { bytes: 512 * 1024, ms: 10 };
/**
 * Each `RangeStream` holds a slice of up to 2 MiB. This many run while memory is short, and the others wait.
 */
const RANGE_STREAMS_MAX = 2;

/**
 * Slows streams down while the process is short of memory. It never stops them: the memory may be held by
 * leases or watchers, and stay short.
 */
export class StreamPacer {
  /** The running range streams that began while memory was short. */
  readonly #rangeStreams = new Set<StreamSink>();
  /** The callbacks that start the waiting range streams. */
  readonly #waiting = new FairQueue<() => void>();
  /**
   * The callbacks that resume the streams which wait for the next interval. `#sentBytes` counts the bytes of
   * the current one.
   */
  readonly #paused = new Set<() => void>();
  #sentBytes = 0;
  #isBeginning = false;
  #timer: Timer | undefined;

  constructor(
    private readonly memory: MemoryPressure,
    private readonly clock: Clock,
    private readonly limitReached: LimitListener,
  ) {}

  /**
   * Wraps a method with large streams so that it is paced.
   *
   * @param name The full name of the method, such as `etcdserverpb.KV/RangeStream`.
   */
  stream(name: string, method: StreamMethod): StreamMethod {
    if (findOperation(name)?.large !== "stream") return method;
    return (context, sink) => {
      let ticket: Ticket<() => void> | undefined;
      const resume = (): void => call.drained();
      const ended = (): void => {
        if (ticket !== undefined) this.#waiting.remove(ticket);
        this.#paused.delete(resume);
        if (this.#rangeStreams.delete(sink)) this.#beginWaiting();
      };
      const call: StreamCall = method(context, this.#paced(sink, resume, ended));
      let hasRequest = false;
      const receiveRange = (request: Uint8Array): void => {
        if (hasRequest) return; // only the first request counts
        hasRequest = true;
        if (!this.memory.isUnderPressure) return call.receive(request);
        const begin = (): void => {
          this.#rangeStreams.add(sink);
          call.receive(request);
        };
        ticket = this.#waiting.push(flowOfCall(context), begin, 1);
        if (this.#rangeStreams.size >= RANGE_STREAMS_MAX) this.limitReached("memory");
        this.#beginWaiting();
      };
      return {
        receive: name === RANGE_STREAM ? receiveRange : (message) => call.receive(message),
        endOfRequests: () => call.endOfRequests(),
        drained: () => {
          this.#paused.delete(resume);
          call.drained();
        },
        cancel: () => {
          ended();
          call.cancel();
        },
      };
    };
  }

  /**
   * Wraps a sink with the pacing. One turn of the event loop may send an event to thousands of watchers.
   * While memory is short they are spread over several intervals, so that the sockets free some memory in
   * between.
   */
  #paced(sink: StreamSink, resume: () => void, ended: () => void): StreamSink {
    const sent = (bytes: number, isReading: boolean): boolean => {
      this.memory.recordAllocation(bytes);
      if (!isReading) this.#paused.delete(resume); // it resumes when its client reads
      if (!isReading || !this.memory.isUnderPressure) return isReading;
      this.#timer ??= this.clock.setTimer(PACE.ms, () => this.#nextInterval());
      this.#sentBytes += bytes;
      if (this.#sentBytes <= PACE.bytes) return true;
      this.#paused.add(resume);
      return false;
    };
    return {
      send: (response, followingBytes) => sent(response.length, sink.send(response, followingBytes)),
      sendShared: (shared) =>
        sent(shared.remaining > 0 ? shared.remaining * shared.nextLength : 0, sink.sendShared(shared)),
      pause: () => sink.pause(),
      resume: () => sink.resume(),
      end: (failure) => {
        ended();
        sink.end(failure);
      },
    };
  }

  #nextInterval(): void {
    this.#timer = undefined;
    this.#sentBytes = 0;
    for (const resume of this.#paused) {
      if (this.#sentBytes > PACE.bytes) break;
      this.#paused.delete(resume);
      resume();
    }
  }

  #beginWaiting(): void {
    // A stream may end while it starts, which calls this again. The loop that already runs then starts the
    // next one.
    if (this.#isBeginning) return;
    this.#isBeginning = true;
    try {
      while (this.#waiting.size > 0 && this.#rangeStreams.size < RANGE_STREAMS_MAX) this.#waiting.shift()!();
    } finally {
      this.#isBeginning = false;
    }
  }
}
