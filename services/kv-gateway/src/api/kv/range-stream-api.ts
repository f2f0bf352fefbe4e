import { concatBytes, releaseBuffer } from "@quorate/base";
import { validateRange, type RangeRequest } from "@quorate/mvcc";
import { DecodeError, encodeChunkHead, type RangeEnd } from "@quorate/protocol";
import { decodeRangeRequest } from "@quorate/wire";
import type { CallContext } from "../../call/api-method";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";
import type { StreamMethod, StreamCall, StreamSink } from "../../call/stream-method";
import type { KvApi } from "./kv-api";
import { RangeSlices, type RangeSlicesListener } from "./range-slices";

/**
 * Implements etcd 3.7's `RangeStream`, which sends the response to one range request in chunks, as fast as
 * the caller reads them. Merged, the chunks equal the response of `Range`. The node, the broker and the
 * gateway never hold more than one chunk.
 */
export function rangeStreamMethod(kv: KvApi): StreamMethod {
  return (context, sink) => new RangeStream(kv, context, sink);
}

class RangeStream implements StreamCall, RangeSlicesListener {
  #slices: RangeSlices | undefined;
  #isWaitingForClientToRead = false;

  constructor(
    private readonly kv: KvApi,
    private readonly context: CallContext,
    private readonly sink: StreamSink,
  ) {}

  /** Starts the range read for the stream's first request. Later requests are ignored. */
  receive(bytes: Uint8Array): void {
    if (this.#slices !== undefined) return;
    let request: RangeRequest;
    try {
      request = decodeRangeRequest(bytes);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return this.sink.end(definiteFailure("malformed", error.message));
    }
    const failure = validateStreamRequest(request);
    if (failure !== undefined) return this.sink.end(failure);
    this.#slices = new RangeSlices({ request, bytes }, this.context, this.kv, this);
    this.#slices.next();
  }

  endOfRequests(): void {}

  drained(): void {
    if (!this.#isWaitingForClientToRead) return;
    this.#isWaitingForClientToRead = false;
    this.#slices?.next();
  }

  cancel(): void {
    this.#isWaitingForClientToRead = false;
    this.#slices?.abandon();
  }

  onPart(kvs: Uint8Array, end: RangeEnd | undefined): void {
    const canSendMore = this.#send(encodeChunkHead(kvs.length, end), kvs);
    if (end !== undefined) this.sink.end();
    else if (canSendMore) this.#slices?.next();
    else this.#isWaitingForClientToRead = true;
  }

  fail(failure: RequestFailure): void {
    this.sink.end(failure);
  }

  #send(encodedChunkHead: Uint8Array, kvs: Uint8Array): boolean {
    if (this.context.takesParts === true && kvs.length > 0) {
      this.sink.send(encodedChunkHead, kvs.length);
      return this.sink.send(kvs);
    }
    const chunk = concatBytes([encodedChunkHead, kvs]);
    releaseBuffer(kvs);
    return this.sink.send(chunk);
  }
}

function validateStreamRequest(request: RangeRequest): RequestFailure | undefined {
  const error = validateRange(request);
  if (error !== undefined) return definiteFailure(error.code);
  if (request.sortTarget !== "key" || request.sortOrder === "descend") {
    return definiteFailure("unimplemented", "RangeStream does not support custom sort orders");
  }
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  if ([minModRevision, maxModRevision, minCreateRevision, maxCreateRevision].some((bound) => bound !== 0)) {
    return definiteFailure("unimplemented", "RangeStream does not support revision filters");
  }
  return undefined;
}
