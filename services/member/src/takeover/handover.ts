import { concatBytes, hexId, parseHexId, readUint32, decodeUtf8, utf8, writeUint32 } from "@quorate/base";
import { requestOnBootstrapSubject, serveBootstrapSubject } from "@quorate/raft-node";
import type { SharedRow } from "@quorate/state-machine";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import * as z from "zod";
import type { EntryWithRequest } from "./logged-commands";

/**
 * The *handover* in a takeover from etcd. The member whose log was chosen (the source) sends the other
 * members its last log entries and a summary of its state. They can then use the data that they converted
 * themselves, and need no snapshot.
 *
 * A handover contains stored values and the key that signs tokens. So only members may request one, and the
 * responses go only to members' inboxes.
 */

/**
 * A summary of the final converted state of the member whose log was chosen (the source). The other members
 * use it to verify and complete their own converted data.
 */
export interface SourceState {
  /**
   * The hash of the source's state. A member whose own state has a different hash can't use its data. See
   * `LoadedState.hash`.
   */
  readonly hash: number;
  /**
   * Database rows that must be equal on all members. The source sends them, because the other members can't
   * derive them from their own etcd data.
   */
  readonly rows: readonly SharedRow[];
  /**
   * By member id, the id of the data directory that each member had when it voted on whose etcd log to
   * continue.
   */
  readonly directories: ReadonlyMap<bigint, string>;
}

/**
 * What the member whose etcd log was chosen (the source) sends to another member, so that this member can
 * finish its own conversion.
 */
export interface Handover extends SourceState {
  /** The log entries after the requested index, up to the end of the source's log. */
  readonly entries: readonly EntryWithRequest[];
}

/** The state summary that the source member offers, with access to its etcd log. */
export interface ServedSourceState extends SourceState {
  /**
   * Returns the entries of etcd's log after `index`. Returns `undefined` if the log doesn't reach back that
   * far, or if too much of it would have to be read.
   */
  readonly entriesAfter: (index: number) => Iterable<EntryWithRequest> | undefined;
}

export interface HandoverDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
}

/**
 * The schema of a request to the member whose etcd log was chosen. The field `handover` holds the cluster id.
 * A request with `after` fetches the log entries after that index, and the state summary. A request without
 * `after` only asks whether the member is ready to send them.
 */
const HANDOVER_REQUEST = z.object({ handover: z.string(), after: z.number().optional() });
type HandoverRequest = z.infer<typeof HANDOVER_REQUEST>;

interface ResponseHeader {
  /**
   * The outcome. "not-yet" and "ready" say whether the member can send a handover. "given": this response
   * contains the handover. "too-far": the requester is too far behind, and needs a snapshot.
   */
  readonly handover: "not-yet" | "ready" | "too-far" | "given";
  /** The hash of the source member's state. */
  readonly hash?: number;
  /** Pairs of a hexadecimal member id and the id of that member's data directory. */
  readonly directories?: readonly (readonly [string, string])[];
  /** The column of each database row. The rows' keys and values follow the header as binary parts. */
  readonly columns?: readonly SharedRow["column"][];
  /** The term of each log entry. The entries' data follow the rows as binary parts. */
  readonly terms?: readonly number[];
}

/**
 * The maximum total size of the log entries in a handover. A member that is further behind gets a Raft
 * snapshot instead.
 */
const HANDOVER_BYTES_MAX = 128 * 1024 * 1024;
const READY_CHECK_TIMEOUT_MS = 1000;
const HANDOVER_FETCH_TIMEOUT_MS = 30_000;

/**
 * Both sides of the handover in a takeover from etcd. The member whose log was chosen serves its last entries
 * and a summary of its state, and the other members request them. The service owns its transport, and closes
 * it on disposal.
 */
export class HandoverService implements AsyncDisposable {
  #servedState: ServedSourceState | undefined;

  constructor(
    private readonly ids: { readonly memberId: bigint; readonly clusterId: bigint },
    private readonly dependencies: HandoverDependencies,
  ) {
    serveBootstrapSubject(dependencies, ids.memberId, ["handover", HANDOVER_REQUEST], (request, respond) =>
      respond(this.#handleRequest(request)),
    );
  }

  /**
   * Starts offering this member's last log entries and state summary to the other members. Call it after this
   * member's etcd log was chosen, and once its state and its Raft log are on disk.
   */
  serve(state: ServedSourceState): void {
    this.#servedState = state;
  }

  /**
   * Asks whether a member is ready to hand over its last log entries and its state summary. Returns
   * `undefined` if the member doesn't respond, because it is down, has restarted, or has joined by a
   * snapshot.
   */
  async isReady(memberId: bigint): Promise<boolean | undefined> {
    const response = await this.#request(memberId, {}, READY_CHECK_TIMEOUT_MS);
    return response && response.head.handover === "ready";
  }

  /**
   * Fetches the last log entries and the state summary from the member whose etcd log was chosen.
   *
   * @param afterIndex The index of the last entry whose effects this member has.
   * @returns The handover, or a text that says why there is none.
   */
  async fetch(sourceMemberId: bigint, afterIndex: number): Promise<Handover | string> {
    const response = await this.#request(sourceMemberId, { after: afterIndex }, HANDOVER_FETCH_TIMEOUT_MS);
    if (response === undefined) return "the member with the newest data doesn't answer";
    const { handover: status, hash, directories = [], columns = [], terms = [] } = response.head;
    if (status !== "given") return "its etcd was too far behind the newest one";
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
        index: afterIndex + 1 + position,
        data: parts[2 * columns.length + position]!,
      })),
    };
  }

  [Symbol.asyncDispose](): PromiseLike<void> {
    this.#servedState = undefined;
    return this.dependencies.transport[Symbol.asyncDispose]();
  }

  #handleRequest({ handover: requestedClusterId, after: afterIndex }: HandoverRequest): Uint8Array {
    try {
      const state = requestedClusterId === hexId(this.ids.clusterId) ? this.#servedState : undefined;
      if (state === undefined) return encodeResponse({ handover: "not-yet" });
      if (afterIndex === undefined) return encodeResponse({ handover: "ready" });
      return encodeHandover(state, state.entriesAfter(afterIndex));
    } catch {
      // Reading can fail because the operator may have deleted etcd's log. The requesting member then gets a
      // Raft snapshot instead.
      return encodeResponse({ handover: "too-far" });
    }
  }

  #request(
    memberId: bigint,
    fields: Pick<HandoverRequest, "after">,
    timeoutMs: number,
  ): Promise<{ readonly head: ResponseHeader; readonly parts: readonly Uint8Array[] } | undefined> {
    const request: HandoverRequest = { handover: hexId(this.ids.clusterId), ...fields };
    return requestOnBootstrapSubject(this.dependencies, memberId, request, decodeResponse, timeoutMs);
  }
}

function encodeHandover(
  { hash, rows, directories }: SourceState,
  entries: Iterable<EntryWithRequest> | undefined,
): Uint8Array {
  if (entries === undefined) return encodeResponse({ handover: "too-far" });
  const binaryParts = rows.flatMap(({ key, value }) => [key, value]);
  const terms: number[] = [];
  let entryBytes = 0;
  for (const { term, data } of entries) {
    entryBytes += data.length;
    if (entryBytes > HANDOVER_BYTES_MAX) return encodeResponse({ handover: "too-far" });
    terms.push(term);
    binaryParts.push(data);
  }
  const directoriesByHexId = [...directories].map(([id, directory]) => [hexId(id), directory] as const);
  return encodeResponse(
    {
      handover: "given",
      hash,
      directories: directoriesByHexId,
      columns: rows.map(({ column }) => column),
      terms,
    },
    binaryParts,
  );
}

/**
 * Encodes a response: first the header as JSON, then the binary parts. Each of them is prefixed with its
 * length in 4 bytes.
 */
function encodeResponse(header: ResponseHeader, parts: readonly Uint8Array[] = []): Uint8Array {
  return concatBytes(
    [utf8(JSON.stringify(header)), ...parts].flatMap((part) => {
      const length = new Uint8Array(4);
      writeUint32(length, 0, part.length);
      return [length, part];
    }),
  );
}

/**
 * Decodes a response into its JSON header and its binary parts. Returns `undefined` if the response is
 * malformed.
 */
function decodeResponse(
  bytes: Uint8Array,
): { readonly head: ResponseHeader; readonly parts: readonly Uint8Array[] } | undefined {
  const parts: Uint8Array[] = [];
  for (let offset = 0; offset < bytes.length;) {
    const partEnd = offset + 4 > bytes.length ? Infinity : offset + 4 + readUint32(bytes, offset);
    if (partEnd > bytes.length) return undefined;
    parts.push(bytes.subarray(offset + 4, partEnd));
    offset = partEnd;
  }
  const headerBytes = parts.shift();
  return headerBytes && { head: JSON.parse(decodeUtf8(headerBytes)) as ResponseHeader, parts };
}
