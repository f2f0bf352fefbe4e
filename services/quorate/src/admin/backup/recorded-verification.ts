import { PointUnavailableError, type BackupRepository, type Manifest } from "@quorate/backup";
import { CORRUPTION_CODES, recordVerification } from "@quorate/backup-agent";
import { hasErrorCode } from "@quorate/base";
import { readBrokerFirstLine } from "@quorate/transport-nats";
import { hasExplicitCluster, resolveClusterAddress } from "../../connection/cluster-resolver";
import { BrokerConnection } from "./broker-connection";
import type { StoreFlags } from "./target-access";
import { UnusableBackupsError } from "./verify-backups";

/** The timeout for probing a broker's port. A closed port refuses the connection within one round trip. */
const PORT_PROBE_TIMEOUT_MS = 300;

/**
 * Waits for a backup verification, and reports the outcome to the cluster. The web UI and `quorate events`
 * show that outcome.
 */
export async function reportVerification(
  flags: StoreFlags,
  repository: BackupRepository,
  verification: Promise<Manifest>,
): Promise<void> {
  const recordOutcome = async (hasPassed: boolean, backups: readonly Manifest[]): Promise<void> => {
    if (await isClusterStopped(flags)) return;
    await using connection = await BrokerConnection.open(flags, "backup");
    if (connection.cluster !== repository.cluster) return;
    await connection.denied.guard(recordVerification({ hasPassed, backups }, connection));
  };
  const recordFailure = async (error: unknown): Promise<void> => {
    const { manifests, problems } = await repository.list(() => false);
    // Record a failure only if the backups are at fault. A missing key, a mistyped id or a full disk says
    // nothing about them.
    const causes = [error, (error as Error).cause, ...problems.map((problem) => problem.error)];
    if (
      error instanceof UnusableBackupsError ||
      causes.some((cause) => cause instanceof PointUnavailableError || hasErrorCode(cause, CORRUPTION_CODES))
    )
      await recordOutcome(false, manifests);
  };
  if (flags.from !== undefined && !hasExplicitCluster(flags)) return void (await verification);
  // Errors in reporting the outcome are ignored: backups are often verified while the cluster is down.
  await verification.then(
    // The handler below sets an exit code if the report fails, to force the process to exit. Otherwise it
    // could hang, because the `nats` package never closes its socket to a hanging broker.
    (verifiedBackup) => recordOutcome(true, [verifiedBackup]).catch(() => void (process.exitCode = 0)),
    async (error: unknown) => {
      await recordFailure(error).catch(() => undefined);
      throw error;
    },
  );
}

/**
 * Returns true if every broker's port refuses connections. Probing the ports is faster than opening a NATS
 * connection, which would retry for two seconds.
 */
async function isClusterStopped(flags: StoreFlags): Promise<boolean> {
  const { servers } = await resolveClusterAddress(flags, "backup");
  const probeOptions = { timeoutMs: PORT_PROBE_TIMEOUT_MS, signal: new AbortController().signal };
  const probes = await Promise.allSettled(
    servers.split(",").map((url) => readBrokerFirstLine(url, probeOptions)),
  );
  return probes.every((probe) => probe.status === "rejected" && hasErrorCode(probe.reason, ["ECONNREFUSED"]));
}
