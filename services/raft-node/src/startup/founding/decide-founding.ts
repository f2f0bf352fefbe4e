import type { CopyStatus, FounderAnswer } from "./founder-answer";
import type { Agreement } from "./founding-record";

/** A founder and its answer. `undefined`: it has not answered. */
export interface AskedFounder {
  readonly id: bigint;
  readonly name: string;
  readonly answer: FounderAnswer | undefined;
}

export interface FoundingSituation {
  readonly self: bigint;
  /** The id of this founder's data directory, which is empty. */
  readonly directoryId: string;
  /** The founders in `--initial-cluster-without`. This founder may begin although they do not answer. */
  readonly without: readonly bigint[];
  readonly others: readonly AskedFounder[];

  readonly clusterIdOf: (directories: ReadonlyMap<bigint, string>) => bigint;
}

/** A member that has data of the cluster. */
export interface FoundCopy {
  readonly name: string;
  readonly copy: CopyStatus | undefined;
}

export type FoundingDecision =
  /** `isNew`: no founder has begun yet. */
  | { readonly kind: "begin"; readonly agreement: Agreement; readonly isNew: boolean }
  /** `missing` founders have not answered. Empty while another founder is about to begin. */
  | { readonly kind: "wait"; readonly missing: readonly string[] }
  /** The cluster has run before. `hasLost`: this founder was part of it, and has lost its disk. Otherwise that is unknown. */
  | { readonly kind: "has-run"; readonly hasLost: boolean; readonly copies: readonly FoundCopy[] };

/**
 * Decides whether a founder with an empty disk may begin. It may if the cluster began with this disk, or if every
 * founder is empty.
 *
 * The founder with the lowest id decides, and the others follow it. So all of them give the cluster the same id.
 */
export function decideFounding(situation: FoundingSituation): FoundingDecision {
  const { self, directoryId, others, clusterIdOf } = situation;
  const begun = others.flatMap(({ name, answer }) => (answer?.kind === "begun" ? [{ name, ...answer }] : []));
  const knownAs = begun.map(({ agreement }) => agreement?.directories.get(self));
  const followed = begun[knownAs.indexOf(directoryId)]?.agreement;
  if (followed !== undefined) return { kind: "begin", agreement: followed, isNew: false };
  if (begun.length > 0) {
    const hasLost = knownAs.some((known) => known !== undefined);
    return { kind: "has-run", hasLost, copies: begun.map(({ name, copy }) => ({ name, copy })) };
  }

  const present = [{ id: self, directoryId, without: situation.without }, ...others.flatMap(emptyOne)];
  const leftOut = new Set(present.flatMap(({ without }) => without));
  const silent = others.filter(({ answer }) => answer === undefined);
  const isMajority = present.length > (others.length + 1) / 2;
  const missing = isMajority ? silent.filter(({ id }) => !leftOut.has(id)) : silent;
  if (missing.length > 0) return { kind: "wait", missing: missing.map(({ name }) => name) };

  const directories = new Map(present.map((founder) => [founder.id, founder.directoryId]));
  const deciding = present.map(({ id }) => id).filter((id) => !leftOut.has(id));
  if (deciding.some((id) => id < self) || !deciding.includes(self)) return { kind: "wait", missing: [] };
  return { kind: "begin", agreement: { clusterId: clusterIdOf(directories), directories }, isNew: true };
}

function emptyOne({ id, answer }: AskedFounder) {
  return answer?.kind === "empty" ? [{ id, ...answer }] : [];
}
