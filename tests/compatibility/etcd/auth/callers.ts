import type { Access, Keys, Need } from "./requests";

/** A kind of user, and which of the ranges in `KEYS` it may read and write. */
export interface CallerKind {
  readonly name: string;
  /** In etcd's words: type, key, range end. */
  readonly grants: readonly (readonly [permType: 0 | 1 | 2, key: string, end?: string])[];
  readonly may: Readonly<Record<Access, readonly Keys[]>>;
  readonly isRoot?: boolean;
  /** The requests that are sent. Default: all. `ranges`: operations on keys that are not nested. */
  readonly sends?: "one of each operation" | "ranges";
  /** Why it can do nothing at all. */
  readonly refusal?: string;
}

const PREFIX: readonly Keys[] = ["one key", "all keys of a prefix"];
const NONE = { read: [], write: [] } as const;

export const CALLERS: readonly CallerKind[] = [
  {
    name: "without-a-token",
    grants: [],
    may: NONE,
    refusal: "etcdserver: user name is empty",
    sends: "one of each operation",
  },
  {
    name: "with-a-false-token",
    grants: [],
    may: NONE,
    refusal: "etcdserver: invalid auth token",
    sends: "one of each operation",
  },
  {
    name: "deleted",
    grants: [[2, "k/", "k0"]],
    may: NONE,
    refusal: "etcdserver: invalid auth token",
    sends: "one of each operation",
  },
  { name: "without-roles", grants: [], may: NONE },
  { name: "only-reads", grants: [[0, "k/", "k0"]], may: { read: PREFIX, write: [] } },
  { name: "only-writes", grants: [[1, "k/", "k0"]], may: { read: [], write: PREFIX } },
  { name: "reads-and-writes", grants: [[2, "k/", "k0"]], may: { read: PREFIX, write: PREFIX } },
  { name: "one-key", grants: [[2, "k/1"]], may: { read: ["one key"], write: ["one key"] } },
  {
    name: "two-halves",
    sends: "ranges",
    grants: [
      [2, "k/", "k/5"],
      [2, "k/5", "k0"],
    ],
    may: { read: PREFIX, write: PREFIX },
  },
  {
    name: "with-a-gap",
    sends: "ranges",
    grants: [
      [2, "k/1", "k/3"],
      [2, "k/5", "k0"],
    ],
    may: { read: ["one key"], write: ["one key"] },
  },
  {
    name: "from-a-key-on",
    sends: "ranges",
    grants: [[0, "k/1", "\0"]],
    may: { read: ["one key", "all keys from one on", "another key"], write: [] },
  },
  { name: "second-root", grants: [], may: NONE, isRoot: true },
];

export function mayDo({ isRoot = false, refusal, may }: CallerKind, need: Need): boolean {
  if (need === "nothing" || isRoot) return true;
  if (refusal !== undefined || need === "root") return false;
  return need === "login" || need.every(([access, keys]) => may[access].includes(keys));
}
