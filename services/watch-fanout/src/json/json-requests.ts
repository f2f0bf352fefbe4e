import { utf8 } from "@quorate/base";
import { traceContextOf, type TraceContext } from "@quorate/telemetry";
import type { InboundMessage, Transport } from "@quorate/transport";
import { TOO_MANY_STREAMS, type Application } from "../watch-permissions";
import { refusalMessage } from "./json-watch";
import { eventStatus, type PublishingState } from "./event-status";
import { jsonEncodingOf, JsonRequestError, readJsonRequest, type JsonWatchRequest } from "./json-request";

/**
 * The actor message for a plain NATS client's request to open a watch in JSON. The watch's messages are sent
 * to `inbox`.
 */
export interface JsonOpenMessage {
  readonly kind: "json-open";
  readonly request: JsonWatchRequest;
  readonly inbox: string;
  readonly application: Application;
  readonly trace?: TraceContext | undefined;
}

/**
 * Parses the JSON requests of plain NATS clients, and responds with an error message if a request is invalid.
 */
export class JsonRequests {
  constructor(
    private readonly transport: Transport,
    /** Queues a request for the actor. Calls `refuse` if too many requests wait. */
    private readonly enqueue: (request: JsonOpenMessage, message: InboundMessage, refuse: () => void) => void,
    /** Returns whether, and how far, this fan-out publishes changes as NATS messages. */
    private readonly publishing: () => PublishingState,
  ) {}

  /** Handles a request for a watch in JSON. Returns false if the request is in protobuf. */
  open(message: InboundMessage, inbox: string, application: Application): boolean {
    const encoding = jsonEncodingOf(message);
    if (encoding === undefined) return false;
    const respond = (json: string): void =>
      void this.transport.publish(inbox, utf8(json), { whole: true, headers: { "Content-Type": encoding } });
    try {
      const request = readJsonRequest(message.payload, encoding);
      this.enqueue(
        { kind: "json-open", request, inbox, application, trace: traceContextOf(message.headers) },
        message,
        () => respond(refusalMessage(request, TOO_MANY_STREAMS)),
      );
    } catch (error) {
      respond(JSON.stringify({ sequence: 1, canceled: true, cancel_reason: requestErrorText(error) }));
    }
    return true;
  }

  /**
   * Responds to a status request. The response says whether changes are published as NATS messages, and on
   * which subject for the given key.
   */
  readonly respondWithStatus = (message: InboundMessage): void => {
    const { payload, reply } = message;
    if (reply === undefined) return;
    const encoding = jsonEncodingOf(message) ?? "application/json";
    let status: object;
    try {
      status = eventStatus(payload, encoding, this.publishing());
    } catch (error) {
      status = { error: requestErrorText(error) };
    }
    this.transport.publish(reply, utf8(JSON.stringify(status)), { headers: { "Content-Type": encoding } });
  };
}

function requestErrorText(error: unknown): string {
  if (error instanceof JsonRequestError) return error.message;
  throw error;
}
