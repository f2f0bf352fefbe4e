import { PointUnavailableError, type BackupRepository, type Manifest } from "@quorate/backup";
import { DAMAGE_CODES, recordVerification } from "@quorate/backup-agent";
import { hasErrorCode } from "@quorate/base";
import { readGreeting } from "@quorate/transport-nats";
import { choosesCluster, clusterAddressOf } from "../../connection/cluster-resolver";
import { BrokerConnection } from "./broker-connection";
import type { StoreFlags } from "./target-access";
import { UnusableBackupsError } from "./verify-backups";

/** A closed port is refused within one round trip. */
const REFUSAL_MS = 300;

/** Waits for a verification, and tells its outcome to the cluster, where the web UI and `quorate events` show it. */
export async function recorded(
  flags: StoreFlags,
  repository: BackupRepository,
  verification: Promise<Manifest>,
): Promise<void> {
  const record = async (hasPassed: boolean, backups: readonly Manifest[]): Promise<void> => {
    if (await isClusterStopped(flags)) return;
    await using connection = await BrokerConnection.open(flags, "backup");
    if (connection.cluster !== repository.cluster) return;
    await connection.denied.orResultOf(recordVerification({ hasPassed, backups }, connection));
  };
  const recordFailure = async (error: unknown): Promise<void> => {
    const { manifests, problems } = await repository.list(() => false);
    // A missing key, a mistyped id or a full disk says nothing about the backups.
    const causes = [error, (error as Error).cause, ...problems.map((problem) => problem.error)];
    if (
      error instanceof UnusableBackupsError ||
      causes.some((cause) => cause instanceof PointUnavailableError || hasErrorCode(cause, DAMAGE_CODES))
    )
      await record(false, manifests);
  };
  if (flags.from !== undefined && !choosesCluster(flags)) return void (await verification);
  // Backups are often verified while no cluster runs, and the command's result must not depend on one.
  await verification.then(
    // The package `nats` never closes its socket to a broker that hangs. An exit code ends the process all the same.
    (verified) => record(true, [verified]).catch(() => void (process.exitCode = 0)),
    async (error: unknown) => {
      await recordFailure(error).catch(() => undefined);
      throw error;
    },
  );
}

/** Returns true if no broker's port is open. A connection would keep trying for two seconds. */
async function isClusterStopped(flags: StoreFlags): Promise<boolean> {
  const { servers } = await clusterAddressOf(flags, "backup");
  const options = { timeoutMs: REFUSAL_MS, signal: new AbortController().signal };
  const greetings = await Promise.allSettled(servers.split(",").map((each) => readGreeting(each, options)));
  return greetings.every((each) => each.status === "rejected" && hasErrorCode(each.reason, ["ECONNREFUSED"]));
}
