import { utf8 } from "@quorate/base";
import {
  growthText,
  historyText,
  parseKeyText,
  keyText,
  numberText,
  quotaTable,
  percentText,
  truncateText,
  sizeText,
  USAGE_ORDERS,
  usageTree,
  type QuotaGauge,
  type UsageRow,
  type UsageTreeOptions,
} from "@quorate/inspection";
import { Option, type Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { argToBytes } from "../../terminal/arg-bytes";
import { withClient } from "../../connection/connection";
import { wantsJson, table, textLine } from "../../output/output-format";
import { printIfTerminal, withProgress } from "../../terminal/progress-line";
import { readQuotaGauges } from "./quota-gauges";
import { explainIfEtcd } from "./inspection-flags";
import { parseWholeNumber } from "../../terminal/whole-number";

interface UsageFlags extends OutputFlags {
  readonly depth: string;
  readonly limit: string;
  readonly sortBy: UsageTreeOptions["order"];
}

const PREFIX_DEPTH_MAX = 16;
const LINES_PER_PREFIX_MAX = 200;
/**
 * The default timeout of a storage usage request. The timeout is long, because a member that has just started
 * must count its keys first.
 */
const USAGE_TIMEOUT_MS = 300_000;

/** `quorate usage`: shows which key prefixes take up the most space. */
export function usageCommand(): Command {
  return clusterCommand("usage")
    .description("show what fills the store: size, number of keys and growth of the largest prefixes")
    .argument("[prefix]", "default: all keys", argToBytes)
    .option("--depth <levels>", "how many levels of prefixes to show", "3")
    .option("--limit <count>", "largest number of lines below each prefix", "10")
    .addOption(
      new Option("--sort-by <what>", "order of the lines").choices(Object.keys(USAGE_ORDERS)).default("size"),
    )
    .action(async (prefix: Uint8Array | undefined, flags: UsageFlags) => {
      const isJson = wantsJson(flags);
      const treeOptions = {
        depthMax: parseWholeNumber("--depth", flags.depth, { min: 1, max: PREFIX_DEPTH_MAX }),
        entriesMax: parseWholeNumber("--limit", flags.limit, { min: 1, max: LINES_PER_PREFIX_MAX }),
        order: flags.sortBy,
      };
      const callOptions =
        (flags.timeout ?? flags.commandTimeout) === undefined ? { timeoutMs: USAGE_TIMEOUT_MS } : {};
      await withClient(flags, async (client) => {
        // Request the status and the member list before the usage. These two calls have the short default
        // timeout, so the command fails quickly if the cluster has no quorum.
        const [{ usedBytes = 0 }] = await Promise.all([client.status(), client.members()]);
        const rows = await withProgress(
          (seconds) => printIfTerminal(`The member is still counting its keys (${seconds} s).`),
          usageTree(keyText(prefix ?? utf8("")), treeOptions, (name) =>
            client.inspection.usage(parseKeyText(name), callOptions).catch(explainIfEtcd),
          ),
        );
        const { name } = rows[0]!;
        // Show the quotas inside the requested prefix, and also those of enclosing prefixes, which limit this
        // prefix too.
        const quotas = (await readQuotaGauges(client))
          .filter(
            (quota) =>
              quota.kind === "prefix" && (quota.name.startsWith(name) || name.startsWith(quota.name)),
          )
          .slice(0, treeOptions.entriesMax);
        if (isJson) return void process.stdout.write(textLine(JSON.stringify({ usedBytes, rows, quotas })));
        process.stdout.write(renderUsage(rows));
        const footerLines = [
          ...omittedKeysLines(rows),
          `These are current keys and values. With history, the whole store has ${sizeText(usedBytes)}.`,
          historyText(await client.inspection.overview()),
        ];
        for (const line of footerLines) process.stdout.write(textLine(line));
        if (quotas.length > 0) process.stdout.write(renderQuotaTable(quotas));
      });
    });
}

/**
 * Returns a note for below the usage table. The note says that there are no keys, or how many keys are in
 * prefixes that the table doesn't show.
 */
function omittedKeysLines([totalRow, ...subprefixRows]: readonly UsageRow[]): string[] {
  const { name, keys } = totalRow!;
  if (keys === 0) return [name === "" ? "There are no keys." : `No key begins with "${truncateText(name)}".`];
  const omittedKeyCount = subprefixRows.reduce(
    (remainingKeys, row) => (row.depth === 1 ? remainingKeys - row.keys : remainingKeys),
    keys,
  );
  return omittedKeyCount > 0
    ? [`Other parts hold ${numberText(omittedKeyCount)} of these keys. A higher --limit shows more of them.`]
    : [];
}

function renderQuotaTable(quotas: readonly QuotaGauge[]): Uint8Array {
  const { head, rows } = quotaTable(quotas, quotas.length);
  return table(
    head.map((title) => title.toUpperCase()),
    rows,
  );
}

function renderUsage(rows: readonly UsageRow[]): Uint8Array {
  return table(
    ["PREFIX OR KEY", "SIZE", "SHARE", "KEYS", "GROWTH"],
    rows.map((row) => [
      "  ".repeat(row.depth) + (truncateText(row.name) || "(all keys)"),
      sizeText(row.bytes),
      percentText(row.bytes, rows[0]!.bytes),
      numberText(row.keys),
      growthText(row),
    ]),
  );
}
