import { durationText, sizeText } from "./amounts";
import { COMPACTION_SETTING, NO_COMPACTION, type Overview } from "./overview";

/** The size of a prefix, or of a single key. */
export interface UsageEntry {
  /**
   * The whole prefix or key. `%` and bytes that can't be printed are written as `%` and two hexadecimal
   * digits.
   */
  readonly name: string;
  readonly isPrefix: boolean;
  readonly keys: number;
  /** Bytes of the keys and their current values, without history. */
  readonly bytes: number;
  /** The change within the last `seconds`, an hour at most. Missing if no earlier size is known. */
  readonly growth?: { readonly keys: number; readonly bytes: number; readonly seconds: number } | undefined;
}

/** The storage usage of a prefix, broken down at the next slash like a directory listing. */
export interface Usage {
  readonly revision: number;
  readonly total: UsageEntry;
  /**
   * Up to 200 entries in key order. The first page also has every later entry with more than 1/32 of the
   * bytes.
   */
  readonly entries: readonly UsageEntry[];
  /** The key at which the next page begins. */
  readonly next?: string | undefined;
}

/** A row of the usage tree. The root prefix has depth 0. */
export interface UsageRow extends UsageEntry {
  readonly depth: number;
}

export interface UsageTreeOptions {
  readonly depthMax: number;
  /** How many entries of each prefix are shown. */
  readonly entriesMax: number;
  readonly order: keyof typeof USAGE_ORDERS;
}

export const USAGE_ORDERS = {
  size: ({ bytes }: UsageEntry): number => bytes,
  keys: ({ keys }: UsageEntry): number => keys,
  growth: ({ growth }: UsageEntry): number => growth?.bytes ?? 0,
} as const;

/**
 * Only a prefix with at least this fraction of the total is expanded. So a level of the tree takes about ten
 * requests at most.
 */
const EXPANDED_FRACTION_MIN = 0.1;
/**
 * Below the first level, a single key is shown only with at least this fraction of the total. One of a
 * million equal keys would say nothing.
 */
const SHOWN_KEY_FRACTION_MIN = 0.05;

/** Returns the largest entries under `prefix` as a tree, like `du`. Each row is followed by its children. */
export async function usageTree(
  prefix: string,
  { depthMax, entriesMax, order }: UsageTreeOptions,
  fetchUsage: (prefix: string) => Promise<Usage>,
): Promise<UsageRow[]> {
  const weightOf = USAGE_ORDERS[order];
  const root = await fetchUsage(prefix);
  const hasFraction = (entry: UsageEntry, fraction: number): boolean =>
    weightOf(entry) > 0 && weightOf(entry) >= fraction * Math.abs(weightOf(root.total));
  const rows: UsageRow[] = [{ ...root.total, depth: 0 }];
  const addRows = async ({ entries }: Usage, depth: number): Promise<void> => {
    const shown = entries.filter(
      (entry) => depth === 1 || entry.isPrefix || hasFraction(entry, SHOWN_KEY_FRACTION_MIN),
    );
    for (const entry of shown.sort((a, b) => weightOf(b) - weightOf(a)).slice(0, entriesMax)) {
      rows.push({ ...entry, depth });
      if (entry.isPrefix && depth < depthMax && hasFraction(entry, EXPANDED_FRACTION_MIN))
        await addRows(await fetchUsage(entry.name), depth + 1);
    }
  };
  await addRows(root, 1);
  return rows;
}

/** Explains why the store is larger than its current keys, and what removes the rest. */
export function historyText({ members }: Overview): string {
  const retention = members.find(({ state }) => state?.machine)?.state?.machine?.settings[COMPACTION_SETTING];
  const text =
    "Every write adds to the history. A compaction frees it, and deleted keys can then come back only from a backup.";
  if (retention === undefined) return text;
  return `${text} Automatic compaction ${retention === NO_COMPACTION ? "is off" : `keeps ${retention}`}.`;
}

export function growthText({ growth }: UsageEntry): string {
  if (growth === undefined) return "not known yet";
  const { bytes, seconds } = growth;
  const change = bytes === 0 ? "none" : `${bytes < 0 ? "-" : "+"}${sizeText(Math.abs(bytes))}`;
  return `${change} in ${durationText(seconds)}`;
}
