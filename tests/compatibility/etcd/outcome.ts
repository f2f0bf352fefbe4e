import Long from "long";
import type { etcdserverpb } from "@quorate/protocol";

import { CallError, etcdMethods, type EtcdClient, type UnaryMethod } from "../../harness/etcd-client";
import type { KvRequest } from "./request-generator";

/** A message or a part of one, in a form that is easy to compare and print. */
export type Plain = string | boolean | readonly Plain[] | { readonly [field: string]: Plain };

/** The result of a request. */
export type Outcome =
  | { readonly kind: "answer"; readonly body: Plain; readonly revision: number }
  | { readonly kind: "error"; readonly code: number; readonly text: string };

/** Anything that answers requests: a server, or a server with a planted fault. */
export type Subject = (request: KvRequest) => Promise<Outcome>;

/** A subject that sends requests through `client`. */
export function subjectOver(client: EtcdClient): Subject {
  return async ({ method, request }) => {
    try {
      const unaryMethod: UnaryMethod<unknown, WithHeader> = etcdMethods[method];
      return responseOf(await client.call(unaryMethod, request));
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      return { kind: "error", code: error.code, text: error.text };
    }
  };
}

/** Converts a response to an outcome, without the header fields that differ between any two clusters. */
export function responseOf(response: WithHeader): Outcome {
  const header = response.header && { ...response.header, clusterId: 0, memberId: 0, raftTerm: 0 };
  const revision = Number(response.header?.revision ?? 0);
  return { kind: "answer", body: plainFields({ ...response, header }), revision };
}

interface WithHeader {
  readonly header?: etcdserverpb.ResponseHeader.$Properties | null;
}

/**
 * Converts a message to the fields that a client can tell apart. Fields with default values are dropped,
 * because proto3 lets a server send them or not. An empty message stays, because it differs from a missing
 * one.
 */
export function plain(value: unknown): Plain | undefined {
  if (value instanceof Uint8Array) {
    return value.length === 0 ? undefined : JSON.stringify(Buffer.from(value).toString("latin1"));
  }
  if (Array.isArray(value))
    return value.length === 0 ? undefined : value.map((item) => plain(item) ?? "(default)");
  switch (typeof value) {
    case "boolean":
      return value ? true : undefined;
    case "string":
      return value === "" ? undefined : value;
    case "number":
      return value === 0 ? undefined : `${value}`;
    case "object":
      if (value === null) return undefined;
      if (Long.isLong(value)) return value.isZero() ? undefined : value.toString();
      return plainFields(value);
    default:
      return undefined;
  }
}

function plainFields(message: object): Plain {
  const fields = Object.entries(message)
    .map(([name, field]) => [name, plain(field)] as const)
    .filter((field): field is readonly [string, Plain] => field[1] !== undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1));
  return Object.fromEntries(fields);
}
