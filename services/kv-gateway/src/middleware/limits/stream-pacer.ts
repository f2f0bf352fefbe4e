import type { MemoryPressure } from "@quorate/memory";
import type { Clock, Timer } from "@quorate/base";
import { FairQueue, type Ticket } from "@quorate/fair";
import { findOperation } from "@quorate/protocol";
import { flowOfCall } from "../../call/flows";
import type { StreamMethod, StreamSink, StreamCall } from "../../call/stream-method";
import type { LimitListener } from "./limit-counters";

const RANGE_STREAM_METHOD_NAME = "etcdserverpb.KV/RangeStream";

/**
 * While memory is short, all large streams together may send this many `bytes` in each interval of `ms`
 * milliseconds.
 */
const SEND_RATE_UNDER_PRESSURE = { bytes: 512 * 1024, ms: 10 };
/**
 * The maximum number of `RangeStream` calls that run at once while memory is short. Each holds up to 2 MiB of
 * keys and values. Further calls wait.
 */
const RANGE_STREAMS_MAX = 2;

/**
 * Slows down large streams while the process is short of memory. It never stops them completely, because the
 * shortage may be caused by leases or watchers and may last indefinitely.
 */
export class StreamPacer {
  /** The running range streams that began while memory was short. */
  readonly #rangeStreams = new Set<StreamSink>();
  /** The callbacks that start the waiting range streams. */
  readonly #waitingRangeStreams = new FairQueue<() => void>();
  /** The callbacks that resume the streams which have been paused until the next pacing interval. */
  readonly #resumeCallbacks = new Set<() => void>();
  #bytesSentInInterval = 0;
  /** True while `#startWaitingRangeStreams` runs. It guards against re-entry. */
  #isStartingStreams = false;
  #nextIntervalTimer: Timer | undefined;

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
      let queueTicket: Ticket<() => void> | undefined;
      const resume = (): void => call.drained();
      const onEnded = (): void => {
        if (queueTicket !== undefined) this.#waitingRangeStreams.remove(queueTicket);
        this.#resumeCallbacks.delete(resume);
        if (this.#rangeStreams.delete(sink)) this.#startWaitingRangeStreams();
      };
      const call: StreamCall = method(context, this.#createPacedSink(sink, resume, onEnded));
      let hasRequest = false;
      const receiveRangeRequest = (request: Uint8Array): void => {
        if (hasRequest) return; // only the first request counts
        hasRequest = true;
        if (!this.memory.isUnderPressure) return call.receive(request);
        const startRangeStream = (): void => {
          this.#rangeStreams.add(sink);
          call.receive(request);
        };
        queueTicket = this.#waitingRangeStreams.push(flowOfCall(context), startRangeStream, 1);
        if (this.#rangeStreams.size >= RANGE_STREAMS_MAX) this.limitReached("memory");
        this.#startWaitingRangeStreams();
      };
      return {
        receive: name === RANGE_STREAM_METHOD_NAME ? receiveRangeRequest : (message) => call.receive(message),
        endOfRequests: () => call.endOfRequests(),
        drained: () => {
          this.#resumeCallbacks.delete(resume);
          call.drained();
        },
        cancel: () => {
          onEnded();
          call.cancel();
        },
      };
    };
  }

  /**
   * Wraps a sink so that it limits the send rate while memory is short. One turn of the event loop may send
   * an event to thousands of watchers. Spreading these sends over several intervals lets the sockets free
   * memory in between.
   */
  #createPacedSink(sink: StreamSink, resume: () => void, onEnded: () => void): StreamSink {
    const afterSend = (bytes: number, isClientReading: boolean): boolean => {
      this.memory.recordAllocation(bytes);
      // The client's connection is full. The stream resumes when the client reads again, so the pacing timer
      // must not resume it.
      if (!isClientReading) this.#resumeCallbacks.delete(resume);
      if (!isClientReading || !this.memory.isUnderPressure) return isClientReading;
      this.#nextIntervalTimer ??= this.clock.setTimer(SEND_RATE_UNDER_PRESSURE.ms, () =>
        this.#nextInterval(),
      );
      this.#bytesSentInInterval += bytes;
      if (this.#bytesSentInInterval <= SEND_RATE_UNDER_PRESSURE.bytes) return true;
      this.#resumeCallbacks.add(resume);
      return false;
    };
    return {
      send: (response, followingBytes) => afterSend(response.length, sink.send(response, followingBytes)),
      sendShared: (shared) =>
        afterSend(shared.remaining > 0 ? shared.remaining * shared.nextLength : 0, sink.sendShared(shared)),
      pause: () => sink.pause(),
      resume: () => sink.resume(),
      end: (failure) => {
        onEnded();
        sink.end(failure);
      },
    };
  }

  #nextInterval(): void {
    this.#nextIntervalTimer = undefined;
    this.#bytesSentInInterval = 0;
    for (const resume of this.#resumeCallbacks) {
      if (this.#bytesSentInInterval > SEND_RATE_UNDER_PRESSURE.bytes) break;
      this.#resumeCallbacks.delete(resume);
      resume();
    }
  }

  #startWaitingRangeStreams(): void {
    // A stream may end while it is being started, which re-enters this method. The nested call returns at
    // once, and the outer loop starts the next stream.
    if (this.#isStartingStreams) return;
    this.#isStartingStreams = true;
    try {
      while (this.#waitingRangeStreams.size > 0 && this.#rangeStreams.size < RANGE_STREAMS_MAX)
        this.#waitingRangeStreams.shift()!();
    } finally {
      this.#isStartingStreams = false;
    }
  }
}
