import { releaseWhenSent, type ChunkPool } from "@quorate/base";
import { type Http2Stream, MessageWriter, frameMessage, createPrefix } from "@quorate/grpc";
import type { Abandonable, ApiMethod, CallContext } from "../../call/api-method";
import { definiteFailure } from "../../call/request-failure";
import type { StreamMethod, StreamSink } from "../../call/stream-method";
import type { PartFetcher } from "../../call/part-fetcher";
import { type GrpcCall, SEND_BYTES_MAX } from "./call";

/** Runs one call of a method. */
export type GrpcMethod = (call: GrpcCall, stream: Http2Stream, context: CallContext) => void;

/** Serves a method with one request and one response. */
export function unaryGrpcMethod(method: ApiMethod): GrpcMethod {
  return (call, stream, context) => {
    let request: Uint8Array | undefined;
    let pending: Abandonable | undefined;
    let parts: PartFetcher | undefined;
    call.read({
      buffersMessage: true,
      receive: (message) => {
        if (request === undefined) request = message;
        else call.end(definiteFailure("unreadable-message", "grpc: more than one message for a unary call"));
      },
      endOfRequests: () => {
        if (request === undefined)
          return call.end(definiteFailure("unreadable-message", "grpc: no message was sent"));
        pending = method(request, context, (outcome) => {
          if (outcome.kind === "failed") return call.end(outcome.failure);
          const { bytes, chunks, memoryHandle } = outcome;
          parts = outcome.parts;
          if (!call.isOpen) return parts?.close(); // the client has left while its response waited for memory
          // A large response is sent without a copy. It counts as memory in use until the client has it.
          memoryHandle?.retain();
          if (memoryHandle !== undefined) stream.once("close", () => memoryHandle.release());
          if (parts !== undefined) return sendInParts(call, stream, bytes, parts);
          if (memoryHandle === undefined) return call.end(undefined, frameMessage(bytes));
          call.begin();
          stream.write(createPrefix(bytes.length + (chunks?.length ?? 0)));
          for (const chunk of [bytes, ...(chunks?.pieces ?? [])]) stream.write(chunk, releaseWhenSent(chunk));
          call.end();
        });
      },
      cancel: () => {
        pending?.abandon();
        parts?.close();
      },
    });
  };
}

/** Passes on the parts of a response as they come from a member, as fast as the client reads. */
function sendInParts(call: GrpcCall, stream: Http2Stream, header: Uint8Array, parts: PartFetcher): void {
  const headerCopy = new Uint8Array(header); // the header is valid only during the callback
  let begun = false;
  const next = (): void =>
    parts.next((part) => {
      if (!call.isOpen) return parts.close();
      // grpc-go reports any end of a stream within a message as INTERNAL, and clients give up. After a lost
      // connection they read again.
      if (part.kind === "lost")
        return begun && !parts.isOfWrite ? stream.closeConnection() : call.end(part.failure);
      if (!begun) {
        const length = headerCopy.length + part.totalBytes;
        if (length > SEND_BYTES_MAX) {
          parts.close();
          if (!parts.isOfWrite) return call.end(definiteFailure("answer-too-large"));
          // The text is grpc-go's. Only old cluster versions allow writes with such responses.
          const text = `grpc: trying to send message larger than max (${length} vs. ${SEND_BYTES_MAX})`;
          return call.end(definiteFailure("message-too-large", text));
        }
        begun = true;
        call.begin();
        stream.write(createPrefix(length));
        stream.write(headerCopy);
      }
      const canSendMore = stream.write(part.content);
      if (part.isLast) call.end();
      else if (canSendMore) next();
      else stream.once("drain", next);
    });
  next();
}

/** Serves a method that streams in one or both directions. */
export function streamGrpcMethod(method: StreamMethod, chunks: ChunkPool): GrpcMethod {
  return (call, stream, context) => {
    const drained = (): void => {
      if (call.isOpen) handler.drained();
    };
    const writer = new MessageWriter(stream, { chunks, drained });
    const sink: StreamSink = {
      send: (response, followingBytes) => {
        if (!call.isOpen) return true;
        call.begin();
        return writer.write(response, followingBytes);
      },
      sendShared: (shared) => {
        if (!call.isOpen) return true;
        call.begin();
        return writer.writeShared(shared);
      },
      pause: () => void stream.pause(),
      resume: () => void stream.resume(),
      end: (failure) => {
        writer.flush();
        call.end(failure);
      },
    };
    const handler = method(context, sink);
    if (call.isOpen) call.read(handler);
  };
}
