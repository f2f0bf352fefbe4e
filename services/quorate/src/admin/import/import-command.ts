import type { QuorateClient } from "@quorate/client";
import type { Command } from "commander";
import { CommandError } from "../../terminal/command-error";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { parseOutputFormat, renderCounts, textLine } from "../../output/output-format";
import { openImportSource } from "./file-contents";
import type { CurrentKey, ImportSource } from "./import-source";
import { ImportTarget } from "./import-target";
import { describeFileError } from "@quorate/options";
import { InputFile } from "@quorate/etcd-data";
import { LeaseRenewer } from "./lease-renewer";
import { requireMatchingGrants } from "./matching-grants";
import { ProgressLine } from "../../terminal/progress-line";
import { forEachConcurrently } from "../../connection/retries";
import { acceptStaleOption, type StaleFlags } from "./stale-database";
import { writeQuotas } from "./write-quotas";
import { writeUsers } from "./write-users";
import { requireUsableLogins } from "./usable-logins";

interface ImportFlags extends OutputFlags, StaleFlags {
  readonly skipHashCheck?: boolean;
  /** If true, the import is allowed even if the cluster already has keys. */
  readonly intoNonEmpty?: boolean;
  /** If true, the import enables authentication even if users would have no password. */
  readonly withoutPasswords?: boolean;
}

/** The maximum number of keys in one transaction. This is etcd's default for `--max-txn-ops`. */
const BATCH_KEYS_MAX = 128;
/** The maximum size of the keys and values in one transaction. A request may have up to 1.5 MiB. */
const BATCH_BYTES_MAX = 512 * 1024;

/** `quorate import`: writes the keys and leases of an etcd snapshot or an export to a running cluster. */
export function importCommand(): Command {
  return clusterCommand("import")
    .description(
      "write the keys and leases of an etcd snapshot or an export to a cluster, and read them back",
    )
    .argument(
      "<file>",
      'a file of `etcdctl snapshot save` or `quorate export`, or with {"key": …, "value": …} on each line',
    )
    .option(
      "--skip-hash-check",
      "don't check the file's hash; for the database file of a stopped etcd, which has none, and for an export that was edited",
    )
    .addOption(acceptStaleOption())
    .option(
      "--into-non-empty",
      "import into a cluster that has keys; existing keys with the same name are overwritten",
    )
    .option(
      "--without-passwords",
      "turn authentication on although root or other users have no password; they log in with client certificates, or get passwords later",
    )
    .action(async (path: string, flags: ImportFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      using file = openInput(path);
      const contents = openImportSource(file, { ...flags, checkHash: flags.skipHashCheck !== true });
      await withClient({ ...flags, changesSharedLeases: true }, (client) =>
        importContents(contents, client, flags),
      );
      const { keyCount, revision } = contents;
      const leaseCount = contents.leases.length;
      const revisionText = revision === 0 ? "" : ` as of revision ${revision}`;
      const summaryText = `Imported ${keyCount} keys and ${leaseCount} leases${revisionText}, and read all of them back.`;
      process.stdout.write(
        renderCounts(summaryText, { keys: keyCount, leases: leaseCount, revision }, format),
      );
    });
}

async function importContents(
  contents: ImportSource,
  client: QuorateClient,
  flags: ImportFlags,
): Promise<void> {
  const target = new ImportTarget(client);
  const { keyCount, leases, users, quotas = [] } = contents;
  // This read isn't retried, so the import fails within the command's timeout if the cluster has no quorum.
  const keyCountBefore = await target.initialKeyCount();
  if (keyCountBefore > 0 && flags.intoNonEmpty !== true) {
    throw new CommandError(
      `The cluster holds ${keyCountBefore} keys already. Import into an empty one, or add --into-non-empty, which overwrites keys with the ` +
        "same name",
    );
  }
  if (users !== undefined) {
    await requireUsableLogins(client, users, flags.withoutPasswords === true);
    await requireMatchingGrants(client, users);
  }
  await target.checkSizeLimits(contents.keys());
  await using leaseRenewer = new LeaseRenewer(target);
  const progress = new ProgressLine(process.stderr);
  await forEachConcurrently(leases, async (lease) => {
    if (await target.grant(lease)) leaseRenewer.add(lease);
  });
  const forEachBatch = async (
    progressLabel: string,
    action: (keys: readonly CurrentKey[]) => Promise<void>,
  ): Promise<void> => {
    await forEachConcurrently(splitIntoBatches(contents.keys()), async (keys) => {
      await action(keys);
      progress.add(progressLabel, keys.length, keyCount);
    });
    progress.end();
  };
  await forEachBatch("written", (keys) => target.put(keys));
  await forEachBatch("read back", (keys) => target.compare(keys));
  await leaseRenewer.finish();
  const keyCountAfter = await target.keyCount();
  if (keyCountBefore === 0 && keyCountAfter !== keyCount)
    throw new CommandError(
      `The cluster holds ${keyCountAfter} keys, not the ${keyCount} of the file. Another client may be writing`,
    );
  // Quotas are set last, for two reasons. The imported keys may exceed them. And a user must exist before it
  // can get a quota.
  const setQuotas = async (): Promise<void> => {
    const existingCount = await writeQuotas(client, quotas);
    if (quotas.length > existingCount)
      process.stderr.write(`Quotas set: ${quotas.length - existingCount}.\n`);
    if (existingCount > 0)
      process.stderr.write(`${existingCount} quotas were there already, and stay as they are.\n`);
  };
  if (users === undefined) return await setQuotas();
  const existingUsersAndRoles = await writeUsers(client, users, setQuotas);
  if (existingUsersAndRoles.length > 0)
    process.stderr.write(
      textLine(`These were there already, and stay as they are: ${existingUsersAndRoles.join(", ")}.`),
    );
  const usersWithoutPassword = users.users
    .filter(({ name, passwordHash }) => !passwordHash && !existingUsersAndRoles.includes(`user ${name}`))
    .map(({ name }) => name);
  if (usersWithoutPassword.length > 0)
    process.stderr.write(
      textLine(
        `These users have no password, and log in only with a client certificate: ${usersWithoutPassword.join(", ")}.`,
      ),
    );
  if (users.authentication) process.stderr.write("Authentication is on now, as it was in the file.\n");
}

function* splitIntoBatches(keys: Iterable<CurrentKey>): Generator<readonly CurrentKey[]> {
  let batch: CurrentKey[] = [];
  let batchBytes = 0;
  for (const key of keys) {
    const keyValueBytes = key.key.length + key.value.length;
    if (
      batch.length === BATCH_KEYS_MAX ||
      (batch.length > 0 && batchBytes + keyValueBytes > BATCH_BYTES_MAX)
    ) {
      yield batch;
      batch = [];
      batchBytes = 0;
    }
    batch.push(key);
    batchBytes += keyValueBytes;
  }
  if (batch.length > 0) yield batch;
}

function openInput(path: string): InputFile {
  try {
    return new InputFile(path);
  } catch (cause) {
    throw new CommandError(`Cannot read ${path}: ${describeFileError(cause)}.`, 1, { cause });
  }
}
