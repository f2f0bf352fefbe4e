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
  /** The number of keys under the prefix. */
  readonly keys: number;
  /** Bytes of the keys and their current values, without history. */
  readonly bytes: number;
  /**
   * How the size has changed recently. `seconds` is the length of the measured period, at most an hour.
   * Missing if no earlier size is known.
   */
  readonly growth?: { readonly keys: number; readonly bytes: number; readonly seconds: number } | undefined;
}

/** The storage usage of a prefix, broken down at the next slash like a directory listing. */
export interface Usage {
  readonly revision: number;
  readonly total: UsageEntry;
  /**
   * The prefixes and keys directly below the prefix: up to 200, in key order. The first page also lists large
   * entries from later pages: those with more than 1/32 of the total bytes.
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
  /** The measure by which entries are sorted, largest first. */
  readonly order: keyof typeof USAGE_ORDERS;
}

/** The measures by which a usage tree can be sorted. Each function returns that measure of an entry. */
export const USAGE_ORDERS = {
  size: ({ bytes }: UsageEntry): number => bytes,
  keys: ({ keys }: UsageEntry): number => keys,
  growth: ({ growth }: UsageEntry): number => growth?.bytes ?? 0,
} as const;

/**
 * The usage tree lists the children of a prefix only if the prefix has at least this fraction of the total.
 * Listing children takes a request, so this limits the requests to about ten per level.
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
  const measureOf = USAGE_ORDERS[order];
  const root = await fetchUsage(prefix);
  const reachesFractionOfTotal = (entry: UsageEntry, fraction: number): boolean =>
    measureOf(entry) > 0 && measureOf(entry) >= fraction * Math.abs(measureOf(root.total));
  const rows: UsageRow[] = [{ ...root.total, depth: 0 }];
  const addRows = async ({ entries }: Usage, depth: number): Promise<void> => {
    const shownEntries = entries.filter(
      (entry) => depth === 1 || entry.isPrefix || reachesFractionOfTotal(entry, SHOWN_KEY_FRACTION_MIN),
    );
    for (const entry of shownEntries.sort((a, b) => measureOf(b) - measureOf(a)).slice(0, entriesMax)) {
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
