import type { BackupRepository, Manifest } from "@quorate/backup";
import { recordVerification } from "@quorate/backup-agent";
import { choosesCluster } from "../../connection/cluster-resolver";
import { CommandError } from "../../terminal/command-error";
import { BrokerConnection } from "./broker-connection";
import { isExpected, type StoreFlags } from "./target-access";

/** These errors come from the command line or from this machine, and say nothing about the backups. */
const NO_VERDICT: readonly unknown[] = [
  "no-such-backup",
  "backup-key",
  "key-file",
  "blob-store",
  "backup-aborted",
];

/** Waits for a verification, and tells its outcome to the cluster, where the web UI and `quorate events` show it. */
export async function recorded(
  flags: StoreFlags,
  repository: BackupRepository,
  verification: Promise<Manifest>,
): Promise<void> {
  const record = async (verified: Manifest | undefined): Promise<void> => {
    if (flags.from !== undefined && !choosesCluster(flags)) return;
    await using connection = await BrokerConnection.open(flags, "backup");
    const backups = verified ? [verified] : (await repository.list(() => false)).manifests;
    await connection.denied.orResultOf(
      recordVerification({ hasPassed: verified !== undefined, backups }, connection),
    );
  };
  // Backups are often verified while no cluster runs, and the command's result must not depend on one.
  const tryToRecord = (verified?: Manifest): Promise<void> => record(verified).catch(() => undefined);
  await verification.then(tryToRecord, async (error: unknown) => {
    if (isVerdict(error)) await tryToRecord();
    throw error;
  });
}

function isVerdict(error: unknown): boolean {
  if (!(error instanceof CommandError)) return isExpected(error) && !hasNoVerdict(error);
  return error.exitCode === 1 && !hasNoVerdict(error.cause);
}

function hasNoVerdict(error: unknown): boolean {
  return error instanceof Error && "code" in error && NO_VERDICT.includes(error.code);
}
