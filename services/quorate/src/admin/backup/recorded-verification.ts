import { PointUnavailableError, type BackupRepository, type Manifest } from "@quorate/backup";
import { CORRUPTION_CODES, recordVerification } from "@quorate/backup-agent";
import { hasErrorCode } from "@quorate/base";
import { readBrokerFirstLine } from "@quorate/transport-nats";
import { choosesCluster, resolveClusterAddress } from "../../connection/cluster-resolver";
import { BrokerConnection } from "./broker-connection";
import type { StoreFlags } from "./target-access";
import { UnusableBackupsError } from "./verify-backups";

/** How long to wait for a refused connection. A closed port refuses within one round trip. */
const PORT_PROBE_TIMEOUT_MS = 300;

/**
 * Waits for a verification, and reports its outcome to the cluster, where the web UI and `quorate events`
 * show it.
 */
export async function reportVerification(
  flags: StoreFlags,
  repository: BackupRepository,
  verification: Promise<Manifest>,
): Promise<void> {
  const record = async (hasPassed: boolean, backups: readonly Manifest[]): Promise<void> => {
    if (await isClusterStopped(flags)) return;
    await using connection = await BrokerConnection.open(flags, "backup");
    if (connection.cluster !== repository.cluster) return;
    await connection.denied.guard(recordVerification({ hasPassed, backups }, connection));
  };
  const recordFailure = async (error: unknown): Promise<void> => {
    const { manifests, problems } = await repository.list(() => false);
    // A missing key, a mistyped id or a full disk says nothing about the backups.
    const causes = [error, (error as Error).cause, ...problems.map((problem) => problem.error)];
    if (
      error instanceof UnusableBackupsError ||
      causes.some((cause) => cause instanceof PointUnavailableError || hasErrorCode(cause, CORRUPTION_CODES))
    )
      await record(false, manifests);
  };
  if (flags.from !== undefined && !choosesCluster(flags)) return void (await verification);
  // Backups are often verified while no cluster runs, and the command's result must not depend on one.
  await verification.then(
    // The `nats` package never closes its socket to a broker that hangs. Setting an exit code makes the
    // process exit anyway.
    (verified) => record(true, [verified]).catch(() => void (process.exitCode = 0)),
    async (error: unknown) => {
      await recordFailure(error).catch(() => undefined);
      throw error;
    },
  );
}

/**
 * Returns true if no broker's port is open. This is faster than a NATS connection, which would retry for two
 * seconds.
 */
async function isClusterStopped(flags: StoreFlags): Promise<boolean> {
  const { servers } = await resolveClusterAddress(flags, "backup");
  const options = { timeoutMs: PORT_PROBE_TIMEOUT_MS, signal: new AbortController().signal };
  const probes = await Promise.allSettled(servers.split(",").map((url) => readBrokerFirstLine(url, options)));
  return probes.every((probe) => probe.status === "rejected" && hasErrorCode(probe.reason, ["ECONNREFUSED"]));
}
