import { concatBytes, hexId, parseHexId, readUint32, decodeUtf8, utf8, writeUint32 } from "@quorate/base";
import { requestOnBootstrapSubject, serveBootstrapSubject } from "@quorate/raft-node";
import type { SharedRow } from "@quorate/state-machine";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import * as z from "zod";
import type { EntryWithRequest } from "./logged-commands";

/**
 * What the source of a takeover gives to the other members, so that they can use their own copies. Only
 * members may request it, and responses go to the inboxes of members, because they hold values and the token
 * signing key.
 */

/**
 * A summary of the source's final state, with which other members can check and complete their own copies.
 */
export interface SourceState {
  /** See `LoadedState.hash`. */
  readonly hash: number;
  readonly rows: readonly SharedRow[];
  /** The data directories in the members' `SourceChoice`. */
  readonly directories: ReadonlyMap<bigint, string>;
}

export interface Handover extends SourceState {
  /** From the index that was asked for to the end of the source's log. */
  readonly entries: readonly EntryWithRequest[];
}

export interface ServedSourceState extends SourceState {
  /** @returns `undefined` if the log doesn't reach back so far, or too much of it would have to be read. */
  readonly entriesAfter: (index: number) => Iterable<EntryWithRequest> | undefined;
}

export interface HandoverDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
}

/** With `after`, the member requests the handover. Without it, it only asks whether one is ready. */
const HANDOVER_REQUEST = z.object({ handover: z.string(), after: z.number().optional() });
type HandoverRequest = z.infer<typeof HANDOVER_REQUEST>;

interface ResponseHeader {
  readonly handover: "not-yet" | "ready" | "too-far" | "given";
  readonly hash?: number;
  readonly directories?: readonly (readonly [string, string])[];
  readonly columns?: readonly SharedRow["column"][];
  readonly terms?: readonly number[];
}

/** A member that lacks more of the log gets a snapshot. */
const HANDOVER_BYTES_MAX = 128 * 1024 * 1024;
const POLL_TIMEOUT_MS = 1000;
const FETCH_TIMEOUT_MS = 30_000;

/**
 * Serves handovers to the other members of one cluster, and requests handovers from them. It owns the
 * transport.
 */
export class HandoverService implements AsyncDisposable {
  #served: ServedSourceState | undefined;

  constructor(
    private readonly ids: { readonly memberId: bigint; readonly clusterId: bigint },
    private readonly dependencies: HandoverDependencies,
  ) {
    serveBootstrapSubject(dependencies, ids.memberId, ["handover", HANDOVER_REQUEST], (request, respond) =>
      respond(this.#handleRequest(request)),
    );
  }

  /** Starts serving this member's state as the source. The state must be on disk, with its log. */
  serve(state: ServedSourceState): void {
    this.#served = state;
  }

  /**
   * Whether a member has a handover ready. `undefined` if it doesn't respond: it is down, has restarted, or
   * has joined by a snapshot.
   *
   * @returns `undefined` if the member doesn't answer: it is down, has restarted, or has joined by a
   *   snapshot.
   */
  async isReady(member: bigint): Promise<boolean | undefined> {
    const response = await this.#request(member, {}, POLL_TIMEOUT_MS);
    return response && response.head.handover === "ready";
  }

  /**
   * @param after The last entry whose effects this member has.
   * @returns Why there is none, as a text.
   */
  async fetch(source: bigint, after: number): Promise<Handover | string> {
    const response = await this.#request(source, { after }, FETCH_TIMEOUT_MS);
    if (response === undefined) return "the member with the newest data doesn't answer";
    const { handover, hash, directories = [], columns = [], terms = [] } = response.head;
    if (handover !== "given") return "its etcd was too far behind the newest one";
    const { parts } = response;
    return {
      hash: hash!,
      directories: new Map(directories.map(([id, directory]) => [parseHexId(id), directory])),
      rows: columns.map((column, position) => ({
        column,
        key: parts[2 * position]!,
        value: parts[2 * position + 1]!,
      })),
      entries: terms.map((term, position) => ({
        term,
        index: after + 1 + position,
        data: parts[2 * columns.length + position]!,
      })),
    };
  }

  [Symbol.asyncDispose](): PromiseLike<void> {
    this.#served = undefined;
    return this.dependencies.transport[Symbol.asyncDispose]();
  }

  #handleRequest({ handover, after }: HandoverRequest): Uint8Array {
    try {
      const state = handover === hexId(this.ids.clusterId) ? this.#served : undefined;
      if (state === undefined) return encode({ handover: "not-yet" });
      if (after === undefined) return encode({ handover: "ready" });
      return encodeHandover(state, state.entriesAfter(after));
    } catch {
      // The operator may have deleted etcd's log. A snapshot does as well.
      return encode({ handover: "too-far" });
    }
  }

  #request(
    member: bigint,
    fields: Pick<HandoverRequest, "after">,
    timeoutMs: number,
  ): Promise<{ readonly head: ResponseHeader; readonly parts: readonly Uint8Array[] } | undefined> {
    const request: HandoverRequest = { handover: hexId(this.ids.clusterId), ...fields };
    return requestOnBootstrapSubject(this.dependencies, member, request, decode, timeoutMs);
  }
}

function encodeHandover(
  { hash, rows, directories }: SourceState,
  entries: Iterable<EntryWithRequest> | undefined,
): Uint8Array {
  if (entries === undefined) return encode({ handover: "too-far" });
  const parts = rows.flatMap(({ key, value }) => [key, value]);
  const terms: number[] = [];
  let bytes = 0;
  for (const { term, data } of entries) {
    bytes += data.length;
    if (bytes > HANDOVER_BYTES_MAX) return encode({ handover: "too-far" });
    terms.push(term);
    parts.push(data);
  }
  const named = [...directories].map(([id, directory]) => [hexId(id), directory] as const);
  return encode(
    { handover: "given", hash, directories: named, columns: rows.map(({ column }) => column), terms },
    parts,
  );
}

/** The head in JSON, and the parts. Each follows its length (4 bytes). */
function encode(head: ResponseHeader, parts: readonly Uint8Array[] = []): Uint8Array {
  return concatBytes(
    [utf8(JSON.stringify(head)), ...parts].flatMap((part) => {
      const length = new Uint8Array(4);
      writeUint32(length, 0, part.length);
      return [length, part];
    }),
  );
}

/** @returns `undefined` for a malformed answer. */
function decode(
  bytes: Uint8Array,
): { readonly head: ResponseHeader; readonly parts: readonly Uint8Array[] } | undefined {
  const parts: Uint8Array[] = [];
  for (let offset = 0; offset < bytes.length;) {
    const end = offset + 4 > bytes.length ? Infinity : offset + 4 + readUint32(bytes, offset);
    if (end > bytes.length) return undefined;
    parts.push(bytes.subarray(offset + 4, end));
    offset = end;
  }
  const head = parts.shift();
  return head && { head: JSON.parse(decodeUtf8(head)) as ResponseHeader, parts };
}
