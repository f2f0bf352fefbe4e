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
import { ProgressLine } from "../../terminal/progress-line";
import { requireQuorum, forEachConcurrently } from "../../connection/retries";
import { acceptStaleOption, type StaleFlags } from "./stale-database";
import { writeQuotas } from "./write-quotas";
import { writeUsers } from "./write-users";
import { requireUsableLogins } from "./usable-logins";

interface ImportFlags extends OutputFlags, StaleFlags {
  readonly skipHashCheck?: boolean;
  readonly intoNonEmpty?: boolean;
  readonly withoutPasswords?: boolean;
}

/** etcd's limit of operations in a transaction. */
const BATCH_KEYS = 128;
/** The maximum size of the keys and values in one transaction. A request may have up to 1.5 MiB. */
const BATCH_BYTES = 512 * 1024;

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
      const { keyCount: keys, revision } = contents;
      const leases = contents.leases.length;
      const asOf = revision === 0 ? "" : ` as of revision ${revision}`;
      const sentence = `Imported ${keys} keys and ${leases} leases${asOf}, and read all of them back.`;
      process.stdout.write(renderCounts(sentence, { keys, leases, revision }, format));
    });
}

async function importContents(
  contents: ImportSource,
  client: QuorateClient,
  flags: ImportFlags,
): Promise<void> {
  const target = new ImportTarget(client);
  const { keyCount, leases, users, quotas = [] } = contents;
  await requireQuorum(client);
  const keysBefore = await target.initialKeyCount();
  if (keysBefore > 0 && flags.intoNonEmpty !== true) {
    throw new CommandError(
      `The cluster holds ${keysBefore} keys already. Import into an empty one, or add --into-non-empty, which overwrites keys with the ` +
        "same name",
    );
  }
  if (users !== undefined) await requireUsableLogins(client, users, flags.withoutPasswords === true);
  await target.checkSizeLimits(contents.keys());
  await using renewer = new LeaseRenewer(target);
  const progress = new ProgressLine(process.stderr);
  await forEachConcurrently(leases, async (lease) => {
    if (await target.grant(lease)) renewer.add(lease);
  });
  const forEachBatch = async (
    label: string,
    action: (keys: readonly CurrentKey[]) => Promise<void>,
  ): Promise<void> => {
    await forEachConcurrently(batchesOf(contents.keys()), async (keys) => {
      await action(keys);
      progress.add(label, keys.length, keyCount);
    });
    progress.end();
  };
  await forEachBatch("written", (keys) => target.put(keys));
  await forEachBatch("read back", (keys) => target.compare(keys));
  await renewer.finish();
  const keysAfter = await target.keyCount();
  if (keysBefore === 0 && keysAfter !== keyCount)
    throw new CommandError(
      `The cluster holds ${keysAfter} keys, not the ${keyCount} of the file. Another client may be writing`,
    );
  // Quotas are set last: the imported keys may exceed them, and a user's quota needs that user.
  const setQuotas = async (): Promise<void> => {
    const existingCount = await writeQuotas(client, quotas);
    if (quotas.length > existingCount)
      process.stderr.write(`Quotas set: ${quotas.length - existingCount}.\n`);
    if (existingCount > 0)
      process.stderr.write(`${existingCount} quotas were there already, and stay as they are.\n`);
  };
  if (users === undefined) return await setQuotas();
  const alreadyPresent = await writeUsers(client, users, setQuotas);
  if (alreadyPresent.length > 0)
    process.stderr.write(
      textLine(`These were there already, and stay as they are: ${alreadyPresent.join(", ")}.`),
    );
  const withoutPassword = users.users
    .filter(({ name, passwordHash }) => !passwordHash && !alreadyPresent.includes(`user ${name}`))
    .map(({ name }) => name);
  if (withoutPassword.length > 0)
    process.stderr.write(
      textLine(
        `These users have no password, and log in only with a client certificate: ${withoutPassword.join(", ")}.`,
      ),
    );
  if (users.authentication) process.stderr.write("Authentication is on now, as it was in the file.\n");
}

function* batchesOf(keys: Iterable<CurrentKey>): Generator<readonly CurrentKey[]> {
  let batch: CurrentKey[] = [];
  let bytes = 0;
  for (const key of keys) {
    const size = key.key.length + key.value.length;
    if (batch.length === BATCH_KEYS || (batch.length > 0 && bytes + size > BATCH_BYTES)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(key);
    bytes += size;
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
