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
  /**
   * The change in size within the last `seconds` seconds, which cover at most an hour. Missing if no earlier
   * size is known.
   */
  readonly growth?: { readonly keys: number; readonly bytes: number; readonly seconds: number } | undefined;
}

/** The storage usage of a prefix, broken down at the next slash like a directory listing. */
export interface Usage {
  readonly revision: number;
  readonly total: UsageEntry;
  /**
   * Up to 200 entries in key order. The first page also includes any entry beyond those 200 that has more
   * than 1/32 of the total bytes.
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
 * A prefix is expanded in the usage tree only if it has at least this fraction of the total. So at most about
 * ten prefixes per level need a request.
 */
const EXPANDED_FRACTION_MIN = 0.1;
/**
 * Below the first level of the usage tree, a single key is shown only if it has at least this fraction of the
 * total. Listing a few of a million equally small keys would not help the user.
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
  const reachesFractionOfTotal = (entry: UsageEntry, fraction: number): boolean =>
    weightOf(entry) > 0 && weightOf(entry) >= fraction * Math.abs(weightOf(root.total));
  const rows: UsageRow[] = [{ ...root.total, depth: 0 }];
  const addRows = async ({ entries }: Usage, depth: number): Promise<void> => {
    const shownEntries = entries.filter(
      (entry) => depth === 1 || entry.isPrefix || reachesFractionOfTotal(entry, SHOWN_KEY_FRACTION_MIN),
    );
    for (const entry of shownEntries.sort((a, b) => weightOf(b) - weightOf(a)).slice(0, entriesMax)) {
      rows.push({ ...entry, depth });
      if (entry.isPrefix && depth < depthMax && reachesFractionOfTotal(entry, EXPANDED_FRACTION_MIN))
        await addRows(await fetchUsage(entry.name), depth + 1);
    }
  };
  await addRows(root, 1);
  return rows;
}

/**
 * Returns a text that explains why the store is larger than its current keys, and how compaction frees the
 * history.
 */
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
