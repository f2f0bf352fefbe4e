/**
 * The protocols that share a member's bootstrap subject, `Subjects.bootstrap`. "founders" is the protocol of
 * the initial members.
 *
 * The requests are JSON without a common type tag, and must stay readable for members of release 0.4.0. So
 * the dispatcher in this file recognizes each protocol by the request's fields.
 */
import { utf8 } from "@quorate/base";
import { jsonWithIds } from "@quorate/storage";
import { requestOnce, type InboundMessage, type Subscription, type Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import * as z from "zod";
import { tryParseJsonMessage } from "./parse-json-message";

type Protocol = "founders" | "healing" | "sites" | "witness" | "handover";
type BrokerAccess = { readonly transport: Transport; readonly subjects: Subjects };
/** A schema, or a function that returns `undefined` for a malformed message. */
type Decoder<T> = z.ZodType<T> | ((payload: Uint8Array) => T | undefined);
type Listener = { readonly protocol: Protocol; readonly receive: (message: InboundMessage) => void };
/** The one subscription to a bootstrap subject, with the listeners to which it passes the requests. */
type Dispatcher = Subscription & { readonly listeners: Set<Listener> };

const ANY_OBJECT_SCHEMA = z.looseObject({});
/**
 * The dispatchers of each transport, by subject. The map is global because the components of a process start
 * and stop at different times, and share nothing but their connection.
 */
const DISPATCHERS = new WeakMap<Transport, Map<string, Dispatcher>>();

/**
 * Passes the well-formed requests of one protocol to `handle`. A response is sent as JSON, unless it is bytes
 * already.
 */
export function serveBootstrapSubject<Request>(
  { transport, subjects }: BrokerAccess,
  ownMemberId: bigint,
  [protocol, decoder]: readonly [Protocol, Decoder<Request>],
  handle: (request: Request, respond: (content: object) => void) => void,
): Subscription {
  const subject = subjects.bootstrap(ownMemberId);
  const dispatchers = DISPATCHERS.getOrInsertComputed(transport, () => new Map());
  const dispatcher = dispatchers.getOrInsertComputed(subject, () => subscribe(transport, subject));
  const receive = ({ payload, reply }: InboundMessage): void => {
    const request = decode(payload, decoder);
    if (request === undefined) return;
    handle(request, (content) => reply !== undefined && transport.publish(reply, encode(content)));
  };
  const listener = { protocol, receive };
  dispatcher.listeners.add(listener);
  const unsubscribe = (): void => {
    if (!dispatcher.listeners.delete(listener) || dispatcher.listeners.size > 0) return;
    dispatcher.unsubscribe(); // without a subscriber, the broker reports "no responders" at once
    dispatchers.delete(subject);
  };
  return { unsubscribe };
}

/**
 * Sends a request to a member's bootstrap subject.
 *
 * @returns The decoded response, or `undefined` if none comes in time or it is malformed.
 */
export async function requestOnBootstrapSubject<Decoded>(
  { transport, subjects }: BrokerAccess,
  member: bigint,
  request: object,
  decoder: Decoder<Decoded>,
  withinMs: number,
): Promise<Decoded | undefined> {
  const payload = await requestOnce(transport, subjects.bootstrap(member), encode(request), withinMs);
  return payload && decode(payload, decoder);
}

function subscribe(transport: Transport, subject: string): Dispatcher {
  const listeners = new Set<Listener>();
  const subscription = transport.subscribe(subject, (message) => {
    const protocol = detectProtocol(tryParseJsonMessage(message.payload, ANY_OBJECT_SCHEMA) ?? {});
    for (const listener of listeners) if (listener.protocol === protocol) listener.receive(message);
  });
  return { listeners, unsubscribe: () => subscription.unsubscribe() };
}

/**
 * Detects a request's protocol from its fields. "founders" is the protocol of the initial members. It
 * includes the ballots that members exchange while they take over an etcd cluster's data.
 */
function detectProtocol(fields: Record<string, unknown>): Protocol {
  if ("handover" in fields) return "handover";
  if ("question" in fields) return "witness";
  if ("kind" in fields) return fields["kind"] === "site" ? "sites" : "healing";
  return "founders";
}

function encode(content: object): Uint8Array {
  return ArrayBuffer.isView(content) ? (content as Uint8Array) : utf8(jsonWithIds(content));
}

function decode<T>(payload: Uint8Array, decoder: Decoder<T>): T | undefined {
  return typeof decoder === "function" ? decoder(payload) : tryParseJsonMessage(payload, decoder);
}
