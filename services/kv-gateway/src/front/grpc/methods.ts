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
    let pendingCall: Abandonable | undefined;
    let responsePartFetcher: PartFetcher | undefined;
    call.read({
      buffersMessage: true,
      receive: (message) => {
        if (request === undefined) request = message;
        else call.end(definiteFailure("unreadable-message", "grpc: more than one message for a unary call"));
      },
      endOfRequests: () => {
        if (request === undefined)
          return call.end(definiteFailure("unreadable-message", "grpc: no message was sent"));
        pendingCall = method(request, context, (outcome) => {
          if (outcome.kind === "failed") return call.end(outcome.failure);
          const { bytes, chunks, memoryHandle } = outcome;
          responsePartFetcher = outcome.parts;
          // The client has left while its response waited for memory.
          if (!call.isOpen) return responsePartFetcher?.close();
          // A large response is sent without a copy. It counts as memory in use until the client has it.
          memoryHandle?.retain();
          if (memoryHandle !== undefined) stream.once("close", () => memoryHandle.release());
          if (responsePartFetcher !== undefined) return sendInParts(call, stream, bytes, responsePartFetcher);
          if (memoryHandle === undefined) return call.end(undefined, frameMessage(bytes));
          call.begin();
          stream.write(createPrefix(bytes.length + (chunks?.length ?? 0)));
          for (const chunk of [bytes, ...(chunks?.pieces ?? [])]) stream.write(chunk, releaseWhenSent(chunk));
          call.end();
        });
      },
      cancel: () => {
        pendingCall?.abandon();
        responsePartFetcher?.close();
      },
    });
  };
}

/** Passes on the parts of a response as they come from a member, as fast as the client reads. */
function sendInParts(call: GrpcCall, stream: Http2Stream, header: Uint8Array, parts: PartFetcher): void {
  const headerCopy = new Uint8Array(header); // the header is valid only during the callback
  let hasSentHeader = false;
  const sendNextPart = (): void =>
    parts.next((part) => {
      if (!call.isOpen) return parts.close();
      // If a read's response is lost midway, close the whole connection. grpc-go reports a stream that ends
      // within a message as INTERNAL, which clients don't retry. They do retry a read after a lost
      // connection.
      if (part.kind === "lost")
        return hasSentHeader && !parts.isOfWrite ? stream.closeConnection() : call.end(part.failure);
      if (!hasSentHeader) {
        const messageBytes = headerCopy.length + part.totalBytes;
        if (messageBytes > SEND_BYTES_MAX) {
          parts.close();
          if (!parts.isOfWrite) return call.end(definiteFailure("answer-too-large"));
          // The error text is the same as in grpc-go. Only old cluster versions allow a write whose response
          // is this large.
          const text = `grpc: trying to send message larger than max (${messageBytes} vs. ${SEND_BYTES_MAX})`;
          return call.end(definiteFailure("message-too-large", text));
        }
        hasSentHeader = true;
        call.begin();
        stream.write(createPrefix(messageBytes));
        stream.write(headerCopy);
      }
      const canSendMore = stream.write(part.content);
      if (part.isLast) call.end();
      else if (canSendMore) sendNextPart();
      else stream.once("drain", sendNextPart);
    });
  sendNextPart();
}

/** Serves a method that streams in one or both directions. */
export function streamGrpcMethod(method: StreamMethod, chunkPool: ChunkPool): GrpcMethod {
  return (call, stream, context) => {
    const onDrained = (): void => {
      if (call.isOpen) handler.drained();
    };
    const writer = new MessageWriter(stream, { chunks: chunkPool, drained: onDrained });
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
