import { maxOf } from "@quorate/base";
import { timeText } from "../restore/point-notes";

/** The data of a member, or a backup. */
export interface Copy {
  /** The member's name, or "backup". */
  readonly name: string;
  readonly where: string;
  readonly clusterId: bigint;
  readonly revision: number;
  /** The end of its log. Client addresses and earlier builds don't tell the term. */
  readonly last: { readonly term: number | undefined; readonly index: number };
  /** Set for a member whose data directory is here. */
  readonly folder?: string;
  /** When a backup was made, in milliseconds since 1970. */
  readonly madeAt?: number;
}

/** A member that shows no copy. */
export interface Gap {
  readonly name: string;
  readonly why: string;
  /** Something runs at its addresses, and may have data. */
  readonly mayRun?: boolean;
}

export interface KnownMember {
  readonly id: bigint;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly learner: boolean;
}

/** What is left of a cluster. */
export interface Survey {
  readonly members: readonly KnownMember[];
  readonly copies: readonly Copy[];
  readonly gaps: readonly Gap[];
  /** The names of the members that run with their data. */
  readonly running: readonly string[];
  /** A member that says it has a leader. */
  readonly led: string | undefined;
}

export const BACKUP = "backup";

/**
 * Returns the copies, the fullest first: by the rule of Raft's elections, so that it has every acknowledged write that any of them has.
 * Among equal ones, a folder on this machine comes first. A backup of an earlier cluster can't be compared, and comes last.
 */
export function fullestFirst(copies: readonly Copy[]): Copy[] {
  const own = copies.find(({ madeAt }) => madeAt === undefined)?.clusterId;
  const termsApart = ({ last: a }: Copy, { last: b }: Copy): number =>
    a.term === undefined || b.term === undefined ? 0 : b.term - a.term;
  return copies.toSorted(
    (a, b) =>
      Number(b.clusterId === own) - Number(a.clusterId === own) ||
      termsApart(a, b) ||
      b.last.index - a.last.index ||
      Number(b.folder !== undefined) - Number(a.folder !== undefined),
  );
}

/** Returns why the cluster must not be recovered, whatever copy is chosen. */
export function livingReason({ members, running, gaps, led }: Survey): string | undefined {
  if (led !== undefined) return `${led} has a leader`;
  const alive = [...running, ...gaps.filter(({ mayRun }) => mayRun).map(({ name }) => name)];
  return isMajority(alive, members) ? `a majority runs: ${alive.join(", ")}` : undefined;
}

export function isMajority(names: readonly string[], members: readonly KnownMember[]): boolean {
  const voters = members.filter(({ learner }) => !learner);
  return voters.filter(({ name }) => names.includes(name)).length * 2 > voters.length;
}

export function surveyLines({ copies, gaps }: Survey): string[] {
  const width = maxOf([0, ...[...copies, ...gaps].map(({ name }) => name.length)]);
  const line = (name: string, text: string): string => `  ${name.padEnd(width)}  ${text}`;
  const reach = ({ revision, last: { term, index }, madeAt }: Copy): string =>
    `revision ${revision}, log entry ${index}${term === undefined ? "" : ` of term ${term}`}` +
    (madeAt === undefined ? "" : `, made at ${timeText(madeAt)}`);
  return [
    ...(copies.length > 0 ? ["Copies, the fullest first:"] : []),
    ...fullestFirst(copies).map((copy) => line(copy.name, `${reach(copy)} (${copy.where})`)),
    ...(gaps.length > 0 ? ["Could not be asked:"] : []),
    ...gaps.map(({ name, why }) => line(name, why)),
  ];
}

/** Says what is lost, or may be, if `chosen` becomes the cluster. */
export function lossLines(chosen: Copy, { copies, gaps, members }: Survey): string[] {
  const ordered = fullestFirst(copies);
  const fuller = ordered
    .slice(0, ordered.indexOf(chosen))
    .filter(({ last }) => last.index !== chosen.last.index);
  const unseen = gaps.map(({ name }) => name).filter((name) => name !== BACKUP);
  const seen = copies.filter(({ madeAt }) => madeAt === undefined).map(({ name }) => name);
  return [
    ...fuller.map(
      ({ name, revision }) => `LOST: what ${name} has beyond this copy, up to revision ${revision}.`,
    ),
    ...(unseen.length > 0
      ? [`May be lost: writes after revision ${chosen.revision} that only ${unseen.join(", ")} received.`]
      : []),
    ...(isMajority(seen, members)
      ? [`Note: ${seen.join(", ")} are a majority. If you can start them, do that instead: it loses nothing.`]
      : []),
  ];
}
