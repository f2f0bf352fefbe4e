import { type ActorRef, utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { InboundMessage, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import type { Application } from "../watch-permissions";
import { eventStatus } from "./event-status";
import { jsonEncodingOf, JsonRequestError, readJsonRequest, type JsonWatchRequest } from "./json-request";

/** A plain NATS client asks for a watch. It gets the messages at `inbox`. */
export interface JsonOpenMessage {
  readonly kind: "json-open";
  readonly request: JsonWatchRequest;
  readonly inbox: string;
  readonly application: Application;
}

export interface JsonRequestsDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly fanout: ActorRef<JsonOpenMessage>;
  /** The revision up to which events are published on event subjects. 0: unknown. */
  readonly published: () => Revision;
  /** Whether authentication is on, so that no events are published. */
  readonly arePermissionsNeeded: () => boolean;
}

/** Reads the requests of plain NATS clients, and tells them what is wrong with one. */
export class JsonRequests {
  constructor(private readonly dependencies: JsonRequestsDependencies) {}

  /** @returns False if the request is in protobuf. */
  open(message: InboundMessage, inbox: string, application: Application): boolean {
    const encoding = jsonEncodingOf(message);
    if (encoding === undefined) return false;
    const { fanout, transport } = this.dependencies;
    try {
      const request = readJsonRequest(message.payload, encoding);
      fanout.tell({ kind: "json-open", request, inbox, application });
    } catch (error) {
      const refusal = { sequence: 1, canceled: true, cancel_reason: reasonOf(error) };
      transport.publish(inbox, utf8(JSON.stringify(refusal)), {
        whole: true,
        headers: { "Content-Type": encoding },
      });
    }
    return true;
  }

  /** Tells whether there are event subjects, and which one a key has. */
  readonly tellStatus = (message: InboundMessage): void => {
    const { payload, reply } = message;
    if (reply === undefined) return;
    const { transport, subjects, published, arePermissionsNeeded } = this.dependencies;
    const encoding = jsonEncodingOf(message) ?? "application/json";
    let status: object;
    try {
      status = eventStatus(payload, encoding, {
        subjects,
        published: published(),
        isAuthEnabled: arePermissionsNeeded(),
      });
    } catch (error) {
      status = { error: reasonOf(error) };
    }
    transport.publish(reply, utf8(JSON.stringify(status)), { headers: { "Content-Type": encoding } });
  };
}

function reasonOf(error: unknown): string {
  if (error instanceof JsonRequestError) return error.message;
  throw error;
}
