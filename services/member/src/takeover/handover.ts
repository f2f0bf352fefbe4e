import { concatBytes, hexId, parseHexId, readUint32, textOf, utf8, writeUint32 } from "@quorate/base";
import { askFounding, serveFounding } from "@quorate/raft-node";
import type { SharedRow } from "@quorate/state-machine";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import * as z from "zod";
import type { EntryWithRequest } from "./logged-commands";

/*
 * What the source of a takeover gives to the other members, so that they can use their own copies. Only members may ask, and answers go to
 * the inboxes of members, because they hold values and the key of tokens.
 */

/** The state of the source, which is final. */
export interface Offer {
  /** See `LoadedState.hash`. */
  readonly hash: number;
  readonly rows: readonly SharedRow[];
  /** Those of the choice. */
  readonly directories: ReadonlyMap<bigint, string>;
}

export interface Handover extends Offer {
  /** From the index that was asked for to the end of the source's log. */
  readonly entries: readonly EntryWithRequest[];
}

export interface Offered extends Offer {
  /** @returns `undefined` if the log doesn't reach back so far, or too much of it would have to be read. */
  readonly entriesAfter: (index: number) => Iterable<EntryWithRequest> | undefined;
}

export interface HandoverDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
}

/** With `after`, the member asks for the handover. Without it, whether there is one. */
const QUESTION = z.object({ handover: z.string(), after: z.number().optional() });
type Question = z.infer<typeof QUESTION>;

interface Head {
  readonly handover: "not-yet" | "ready" | "too-far" | "given";
  readonly hash?: number;
  readonly directories?: readonly (readonly [string, string])[];
  readonly columns?: readonly SharedRow["column"][];
  readonly terms?: readonly number[];
}

/** A member that lacks more of the log gets a snapshot. */
const HANDOVER_BYTES_MAX = 128 * 1024 * 1024;
const LOOK_MS = 1000;
const FETCH_MS = 30_000;

/** Answers the other members of one cluster from its creation on, and asks them. It owns the transport. */
export class Handovers implements AsyncDisposable {
  #offered: Offered | undefined;

  constructor(
    private readonly ids: { readonly memberId: bigint; readonly clusterId: bigint },
    private readonly dependencies: HandoverDependencies,
  ) {
    serveFounding(dependencies, ids.memberId, ["handover", QUESTION], (question, answer) =>
      answer(this.#answer(question)),
    );
  }

  /** The state must be on disk, with its log. */
  offer(offered: Offered): void {
    this.#offered = offered;
  }

  /** @returns `undefined` if the member doesn't answer: it is down, has restarted, or has joined by a snapshot. */
  async hasOffer(member: bigint): Promise<boolean | undefined> {
    const answer = await this.#ask(member, {}, LOOK_MS);
    return answer && answer.head.handover === "ready";
  }

  /** @param after The last entry whose effects this member has. @returns Why there is none, as a text. */
  async fetch(source: bigint, after: number): Promise<Handover | string> {
    const answer = await this.#ask(source, { after }, FETCH_MS);
    if (answer === undefined) return "the member with the newest data doesn't answer";
    const { handover, hash, directories = [], columns = [], terms = [] } = answer.head;
    if (handover !== "given") return "its etcd was too far behind the newest one";
    const { parts } = answer;
    return {
      hash: hash!,
      directories: new Map(directories.map(([id, directory]) => [parseHexId(id), directory])),
      rows: columns.map((column, at) => ({ column, key: parts[2 * at]!, value: parts[2 * at + 1]! })),
      entries: terms.map((term, at) => ({
        term,
        index: after + 1 + at,
        data: parts[2 * columns.length + at]!,
      })),
    };
  }

  [Symbol.asyncDispose](): PromiseLike<void> {
    this.#offered = undefined;
    return this.dependencies.transport[Symbol.asyncDispose]();
  }

  #answer({ handover, after }: Question): Uint8Array {
    try {
      const offered = handover === hexId(this.ids.clusterId) ? this.#offered : undefined;
      if (offered === undefined) return encode({ handover: "not-yet" });
      if (after === undefined) return encode({ handover: "ready" });
      return encodeHandover(offered, offered.entriesAfter(after));
    } catch {
      // The operator may have deleted etcd's log. A snapshot does as well.
      return encode({ handover: "too-far" });
    }
  }

  #ask(
    member: bigint,
    asked: Pick<Question, "after">,
    timeoutMs: number,
  ): Promise<{ readonly head: Head; readonly parts: readonly Uint8Array[] } | undefined> {
    const question: Question = { handover: hexId(this.ids.clusterId), ...asked };
    return askFounding(this.dependencies, member, question, decode, timeoutMs);
  }
}

function encodeHandover(
  { hash, rows, directories }: Offer,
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
function encode(head: Head, parts: readonly Uint8Array[] = []): Uint8Array {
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
): { readonly head: Head; readonly parts: readonly Uint8Array[] } | undefined {
  const parts: Uint8Array[] = [];
  for (let at = 0; at < bytes.length;) {
    const end = at + 4 > bytes.length ? Infinity : at + 4 + readUint32(bytes, at);
    if (end > bytes.length) return undefined;
    parts.push(bytes.subarray(at + 4, end));
    at = end;
  }
  const head = parts.shift();
  return head && { head: JSON.parse(textOf(head)) as Head, parts };
}
