import type { Change, Operation, StoreRequest, StoreResult, Version } from "./history";

/** The times of the call and the return. */
export type Span = readonly [number, number];

/** Short functions to create operations for specs. A version is written as `version("a", "1", 2)`. */
export function version(
  key: string,
  value: string,
  modRevision: number,
  fields: Partial<Version> = {},
): Version {
  return { key, value, modRevision, createRevision: modRevision, version: 1, ...fields };
}

export function ok(
  client: number,
  [calledAt, returnedAt]: Span,
  request: StoreRequest,
  revision: number,
  result: StoreResult,
): Operation {
  return { client, calledAt, returnedAt, request, outcome: { kind: "ok", revision, result } };
}

export function put(client: number, span: Span, key: string, value: string, revision: number): Operation {
  return ok(client, span, { kind: "put", key, value }, revision, { kind: "put" });
}

export function get(
  client: number,
  span: Span,
  key: string,
  stored: Version | undefined,
  revision: number,
): Operation {
  const kvs = stored === undefined ? [] : [stored];
  return ok(client, span, { kind: "range", key }, revision, { kind: "range", kvs });
}

export function remove(
  client: number,
  span: Span,
  key: string,
  deleted: number,
  revision: number,
): Operation {
  return ok(client, span, { kind: "delete", key }, revision, { kind: "delete", deleted });
}

/** A put on condition that `key` still has the mod revision `expectedRevision`. */
export function swap(
  client: number,
  span: Span,
  key: string,
  value: string,
  expectedRevision: number,
  response: { readonly succeeded: boolean; readonly revision: number },
): Operation {
  const results = response.succeeded ? [{ kind: "put" } as const] : [];
  return ok(client, span, swapRequest(key, value, expectedRevision), response.revision, {
    kind: "txn",
    succeeded: response.succeeded,
    results,
  });
}

export function swapRequest(key: string, value: string, expectedRevision: number): StoreRequest {
  return {
    kind: "txn",
    compare: [{ target: "mod", key, equals: expectedRevision }],
    success: [{ kind: "put", key, value }],
    failure: [],
  };
}

export function unknown(client: number, calledAt: number, request: StoreRequest): Operation {
  return {
    client,
    calledAt,
    returnedAt: calledAt + 1,
    request,
    outcome: { kind: "unknown", code: "timeout" },
  };
}

export function refused(client: number, [calledAt, returnedAt]: Span, request: StoreRequest): Operation {
  return { client, calledAt, returnedAt, request, outcome: { kind: "refused", code: "no-space" } };
}

/**
 * Creates a log from texts: `a=1` is a put, `a` is a delete. Each text is one revision, starting with 2.
 * Several changes of one revision are joined by `+`.
 */
export function log(...revisions: readonly string[]): Change[] {
  return revisions.flatMap((text, index) =>
    text.split("+").map((change): Change => {
      const [key, value] = change.split("=") as [string, string?];
      return { revision: index + 2, key, ...(value === undefined ? {} : { value }) };
    }),
  );
}
