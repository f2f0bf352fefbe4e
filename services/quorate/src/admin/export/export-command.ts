import { createHash } from "node:crypto";
import { once } from "node:events";
import { everyKey, type KeyRange, type QuorateClient } from "@quorate/client";
import type { Command } from "commander";
import { requireQuorum, withRetries, forEachConcurrently } from "../../connection/retries";
import { argToBytes } from "../../terminal/arg-bytes";
import { ProgressLine } from "../../terminal/progress-line";
import {
  clusterCommand,
  exactOption,
  addKeyRangeOptions,
  type OutputFlags,
} from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { parseOutputFormat, renderCounts } from "../../output/output-format";
import { keyRange, refusePrefixAsKey, type KeyFlags } from "../../client/range-flags";
import { CommandError, usageError } from "../../terminal/command-error";
import {
  lacksPasswords,
  encodeHeader,
  encodeKey,
  encodeLease,
  encodeQuota,
  encodeTrailer,
  encodeUsers,
  type ExportedQuota,
  type ExportedUsers,
} from "./export-format";
import { keyPages, type KeyPage } from "./key-pages";
import { OutputFile, type Output } from "./output-file";
import { readQuotas } from "./read-quotas";
import { readUsers } from "./read-users";
import { printWarning } from "../../output/print-warning";
import { parseWholeNumber } from "../../terminal/whole-number";

interface ExportFlags extends OutputFlags, KeyFlags {
  readonly rev?: string;
  readonly output?: string;
  readonly force?: boolean;
}

interface ExportSummary {
  readonly revision: number;
  /** The number of exported keys. */
  readonly keys: number;
  /** The number of exported leases. */
  readonly leases: number;
}

/** `quorate export`: writes keys at one revision as lines of JSON, which `quorate import` reads. */
export function exportCommand(): Command {
  return addKeyRangeOptions(clusterCommand("export").argument("[key]", "", argToBytes))
    .description("write all keys or a range of keys at one revision as lines of JSON")
    .addOption(exactOption())
    .option("--rev <revision>", "the revision; default: the newest")
    .option("--output <file>", "the file to write; default: standard output")
    .option("--force", "replace an existing file")
    .action(async (key: Uint8Array | undefined, flags: ExportFlags) => {
      const range = exportedRange(key, flags);
      const revision = parseWholeNumber("--rev", flags.rev);
      await withClient(flags, (client) =>
        exportTo(flags, async (output) => {
          await requireQuorum(client, range);
          const users = key === undefined ? await readUsers(client) : undefined;
          if (users !== undefined && lacksPasswords(users))
            printWarning(
              "the export has no passwords, so no imported user can log in with one. etcd doesn't give out passwords: " +
                "to keep them, import a file of `etcdctl snapshot save` instead",
            );
          const quotas = key === undefined ? await readQuotas(client) : [];
          return exportKeys(client, { range, revision, users, quotas }, output);
        }),
      );
    });
}

/**
 * Returns the key range to export.
 *
 * @throws {CommandError} The arguments look like a mistake, such as an empty key from an unset shell
 *   variable.
 */
function exportedRange(key: Uint8Array | undefined, flags: KeyFlags): KeyRange {
  if (key === undefined && (flags.prefix ?? flags.fromKey ?? flags.rangeEnd ?? flags.exact) === undefined)
    return everyKey();
  if (!key?.length)
    throw usageError("The key is missing or empty. To export all keys, give no key and no range.");
  if (flags.rangeEnd?.length === 0)
    throw usageError("The end of the range is empty. To export a key and all after it, use --from-key.");
  const range = keyRange(key, flags);
  refusePrefixAsKey(range, flags);
  return range;
}

async function exportTo(
  flags: ExportFlags,
  writeExport: (output: Output) => Promise<ExportSummary>,
): Promise<void> {
  if (flags.output === undefined) {
    await writeExport({
      write: async (text) => {
        if (!process.stdout.write(text)) await once(process.stdout, "drain");
      },
    });
    return;
  }
  const format = parseOutputFormat(flags.writeOut);
  await using file = await OutputFile.create(flags.output, { replace: flags.force === true });
  const { keys, leases, revision } = await writeExport(file);
  await file.finish();
  const summaryText = `Exported ${keys} keys and ${leases} leases as of revision ${revision} to ${flags.output}.`;
  process.stdout.write(renderCounts(summaryText, { keys, leases, revision }, format));
}

async function exportKeys(
  client: QuorateClient,
  request: {
    readonly range: KeyRange;
    readonly revision: number;
    readonly users: ExportedUsers | undefined;
    readonly quotas: readonly ExportedQuota[];
  },
  output: Output,
): Promise<ExportSummary> {
  const hash = createHash("sha256");
  const writeAndHash = async (text: string): Promise<void> => {
    hash.update(text);
    await output.write(text);
  };
  const writtenLeaseIds = new Set<bigint>();
  const progress = new ProgressLine(process.stderr);
  let revision = 0;
  let exportedKeyCount = 0;
  let totalKeyCount = 0;
  for await (const page of keyPages(client, request.range, request.revision)) {
    if (revision === 0) {
      ({ revision, remainingKeys: totalKeyCount } = page);
      const { range, users, quotas } = request;
      if (range.end === undefined && totalKeyCount === 0)
        throw new CommandError("That key doesn't exist. For all keys that begin with it, add --prefix.");
      const header = { cluster: page.clusterId, revision, time: new Date().toISOString() };
      await writeAndHash(encodeHeader(header));
      if (users !== undefined) await writeAndHash(encodeUsers(users));
      await writeAndHash(quotas.map(encodeQuota).join(""));
    }
    await writeAndHash(await encodePage(client, page, writtenLeaseIds));
    exportedKeyCount += page.keyValues.length;
    progress.add("exported", page.keyValues.length, totalKeyCount);
  }
  progress.end();
  await output.write(
    encodeTrailer({ keys: exportedKeyCount, leases: writtenLeaseIds.size, sha256: hash.digest("hex") }),
  );
  return { revision, keys: exportedKeyCount, leases: writtenLeaseIds.size };
}

/**
 * Encodes a page of keys. Lines for the leases that no earlier page used come before the keys.
 *
 * @param writtenLeaseIds The ids of the leases that are already written. This page's new leases are added to
 *   the set.
 */
async function encodePage(
  client: QuorateClient,
  { keyValues }: KeyPage,
  writtenLeaseIds: Set<bigint>,
): Promise<string> {
  const lines: string[] = [];
  const newLeaseIds = new Set(
    keyValues.map(({ lease }) => lease).filter((lease) => lease !== 0n && !writtenLeaseIds.has(lease)),
  );
  await forEachConcurrently(newLeaseIds, async (id) => {
    const timeToLive = await withRetries((options) => client.timeToLive(id, options));
    const { grantedSeconds: grantedTtl = 0, remainingSeconds: remainingTtl = 0 } = timeToLive ?? {};
    lines.push(encodeLease({ id, grantedTtl, remainingTtl }));
  });
  for (const id of newLeaseIds) writtenLeaseIds.add(id);
  return [...lines.sort(), ...keyValues.map(encodeKey)].join("");
}
