import type { MemoryPressure } from "@quorate/memory";
import type { Clock, Timer } from "@quorate/base";
import { FairQueue, type Ticket } from "@quorate/fair";
import { operationNamed } from "@quorate/protocol";
import { shareOf } from "../../call/shares";
import type { StreamMethod, StreamSink, StreamCall } from "../../call/stream-method";
import type { LimitListener } from "./limit-counters";

const RANGE_STREAM = "etcdserverpb.KV/RangeStream";

/** What these streams send together while memory is short. */
const PACE = { bytes: 512 * 1024, ms: 10 };
/** Each `RangeStream` holds a slice of up to 2 MiB. This many run while memory is short, and the others wait. */
const RANGE_STREAMS_MAX = 2;

/** Slows streams down while the process is short of memory. It never stops them: the memory may be held by leases or watchers, and stay short. */
export class StreamPacer {
  /** Those that began while memory was short. */
  readonly #rangeStreams = new Set<StreamSink>();
  /** Each begins a range stream. */
  readonly #waiting = new FairQueue<() => void>();
  /** Streams that wait for their turn to send, and the bytes that were sent in this turn. */
  readonly #paused = new Set<() => void>();
  #sentBytes = 0;
  #isBeginning = false;
  #timer: Timer | undefined;

  constructor(
    private readonly memory: MemoryPressure,
    private readonly clock: Clock,
    private readonly limitReached: LimitListener,
  ) {}

  /** @param name `etcdserverpb.KV/RangeStream` */
  stream(name: string, method: StreamMethod): StreamMethod {
    if (operationNamed(name)?.large !== "stream") return method;
    return (context, sink) => {
      let ticket: Ticket<() => void> | undefined;
      const goOn = (): void => call.drained();
      const ended = (): void => {
        if (ticket !== undefined) this.#waiting.remove(ticket);
        this.#paused.delete(goOn);
        if (this.#rangeStreams.delete(sink)) this.#beginWaiting();
      };
      const call: StreamCall = method(context, this.#paced(sink, goOn, ended));
      let isAsked = false;
      const receiveRange = (request: Uint8Array): void => {
        if (isAsked) return; // only the first request counts
        isAsked = true;
        if (!this.memory.isShort) return call.receive(request);
        const begin = (): void => {
          this.#rangeStreams.add(sink);
          call.receive(request);
        };
        ticket = this.#waiting.push(shareOf(context), begin, 1);
        if (this.#rangeStreams.size >= RANGE_STREAMS_MAX) this.limitReached("memory");
        this.#beginWaiting();
      };
      return {
        receive: name === RANGE_STREAM ? receiveRange : (message) => call.receive(message),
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
      send: (answer, followingBytes) => sent(answer.length, sink.send(answer, followingBytes)),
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

  #beginWaiting(): void {
    // A stream may end while it begins. The loop that runs goes on with the next one.
    if (this.#isBeginning) return;
    this.#isBeginning = true;
    try {
      while (this.#waiting.size > 0 && this.#rangeStreams.size < RANGE_STREAMS_MAX) this.#waiting.shift()!();
    } finally {
      this.#isBeginning = false;
    }
  }
}
