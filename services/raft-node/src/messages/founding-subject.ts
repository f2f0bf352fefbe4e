/**
 * The dispatcher of `Subjects.founding`. Several protocols share that subject.
 * Their questions are JSON without a common tag, and members of 0.4.0 must understand them, so their fields tell them apart.
 */
import { utf8 } from "@quorate/base";
import { jsonWithIds } from "@quorate/storage";
import { answerTo, type InboundMessage, type Subscription, type Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import * as z from "zod";
import { parsedJson } from "./parsed-json";

type Protocol = "founders" | "healing" | "sites" | "witness" | "handover";
type Access = { readonly transport: Transport; readonly subjects: Subjects };
/** A schema, or a function that returns `undefined` for a malformed message. */
type Decoder<T> = z.ZodType<T> | ((payload: Uint8Array) => T | undefined);
type Listener = { readonly protocol: Protocol; readonly receive: (message: InboundMessage) => void };
type Dispatcher = Subscription & { readonly listeners: Set<Listener> };

const FIELDS = z.looseObject({});
/** By subject. The parts of a process start and stop at different times, and share nothing but their connection. */
const DISPATCHERS = new WeakMap<Transport, Map<string, Dispatcher>>();

/** Passes the well-formed questions of one protocol to `handle`. A response is sent as JSON, unless it is bytes already. */
export function serveFounding<Question>(
  { transport, subjects }: Access,
  self: bigint,
  [protocol, decoder]: readonly [Protocol, Decoder<Question>],
  handle: (question: Question, answer: (content: object) => void) => void,
): Subscription {
  const subject = subjects.founding(self);
  const dispatchers = DISPATCHERS.getOrInsertComputed(transport, () => new Map());
  const dispatcher = dispatchers.getOrInsertComputed(subject, () => subscribe(transport, subject));
  const receive = ({ payload, reply }: InboundMessage): void => {
    const question = decoded(payload, decoder);
    if (question === undefined) return;
    handle(question, (content) => reply !== undefined && transport.publish(reply, encoded(content)));
  };
  const listener = { protocol, receive };
  dispatcher.listeners.add(listener);
  const unsubscribe = (): void => {
    if (!dispatcher.listeners.delete(listener) || dispatcher.listeners.size > 0) return;
    dispatcher.unsubscribe(); // without a subscriber, the broker tells at once that nobody will answer
    dispatchers.delete(subject);
  };
  return { unsubscribe };
}

/** @returns `undefined` if no response comes in time, or a malformed one. */
export async function askFounding<Answer>(
  { transport, subjects }: Access,
  member: bigint,
  question: object,
  decoder: Decoder<Answer>,
  withinMs: number,
): Promise<Answer | undefined> {
  const payload = await answerTo(transport, subjects.founding(member), encoded(question), withinMs);
  return payload && decoded(payload, decoder);
}

function subscribe(transport: Transport, subject: string): Dispatcher {
  const listeners = new Set<Listener>();
  const subscription = transport.subscribe(subject, (message) => {
    const protocol = protocolOf(parsedJson(message.payload, FIELDS) ?? {});
    for (const listener of listeners) if (listener.protocol === protocol) listener.receive(message);
  });
  return { listeners, unsubscribe: () => subscription.unsubscribe() };
}

/** The ballots of a takeover are questions of initial members. */
function protocolOf(fields: Record<string, unknown>): Protocol {
  if ("handover" in fields) return "handover";
  if ("question" in fields) return "witness";
  if ("kind" in fields) return fields["kind"] === "site" ? "sites" : "healing";
  return "founders";
}

function encoded(content: object): Uint8Array {
  return ArrayBuffer.isView(content) ? (content as Uint8Array) : utf8(jsonWithIds(content));
}

function decoded<T>(payload: Uint8Array, decoder: Decoder<T>): T | undefined {
  return typeof decoder === "function" ? decoder(payload) : parsedJson(payload, decoder);
}
