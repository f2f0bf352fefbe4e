import { existsSync } from "node:fs";
import type { AgentStatus } from "@quorate/backup-agent";
import { ownerOf, type Owner } from "@quorate/member";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { resolveClusterAddress, findInstallation } from "../../connection/cluster-resolver";
import { readableMember, type BackupAccess } from "../../connection/installation";
import { becomeServiceUser } from "../../connection/service-user";
import { printWarning } from "../../output/print-warning";
import { CommandError } from "../../terminal/command-error";
import { BrokerConnection } from "./broker-connection";

/**
 * A cluster's backup target (the directory or S3 bucket with its backups), and the key and credentials to
 * open the target.
 */
export interface FoundTarget extends BackupAccess {
  readonly cluster: string;
  /** The status of the active agent. Missing if no agent has responded. */
  readonly status?: AgentStatus;
}

/**
 * Finds where the selected cluster stores its backups. Asks the active backup agent first, and falls back to
 * the settings that `quorate init` installed.
 *
 * If root runs the command on a member's machine, the process switches to the member's OS user. The caller
 * then opens the backup files as that user.
 *
 * @throws {CommandError} No agent responds, and no backup target is configured.
 */
export async function findTarget(flags: ConnectionFlags & { readonly from?: string }): Promise<FoundTarget> {
  const memberUser = flags.from === undefined ? await findMemberUser(flags) : undefined;
  if (memberUser !== undefined) await becomeServiceUser(memberUser, flags);
  const installation = findInstallation(flags);
  try {
    return await queryAgentTarget(flags);
  } catch (error) {
    if (!(error instanceof CommandError) || error.exitCode === 2 || installation?.backups === undefined)
      throw error;
    printWarning(
      `no backup agent answers, so this reads ${installation.backups.target} from the settings of quorate init`,
    );
    return { ...installation.backups, cluster: installation.cluster };
  }
}

/**
 * If this command runs as root, returns the OS user that runs the cluster's member on this machine. The
 * result doesn't depend on which broker credentials root uses.
 */
async function findMemberUser(flags: ConnectionFlags): Promise<Owner | undefined> {
  if (process.getuid?.() !== 0) return undefined;
  const installation = findInstallation(flags);
  if (installation !== undefined && "owner" in installation) return installation.owner;
  // Ignore an error here. The later request to the backup agent fails in the same way, and reports the error.
  const address = await resolveClusterAddress(flags).catch(() => undefined);
  const credentialsPath = address?.flags.brokerCredentials;
  if (credentialsPath !== undefined && /(?:^|\/)broker\/(?:admin|backup)\.nkey$/.test(credentialsPath))
    return ownerOf(credentialsPath);
  const localMember = readableMember();
  const cluster = installation?.cluster ?? (address?.isDevelopment === false ? address.cluster : undefined);
  return localMember?.cluster === cluster ? localMember?.owner : undefined;
}

/** Returns the backup target of the active agent, or `undefined` if no agent responds. */
export async function activeAgentTarget(flags: ConnectionFlags): Promise<FoundTarget | undefined> {
  try {
    return await queryAgentTarget(flags);
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}

async function queryAgentTarget(flags: ConnectionFlags): Promise<FoundTarget> {
  await using connection = await BrokerConnection.open(flags);
  const status = await connection.status("--from");
  return { ...accessOfAgent(status, findInstallation(flags)?.backups), cluster: connection.cluster, status };
}

/**
 * Returns the address, key file and S3 credentials for opening the backup agent's target from this machine.
 * The agent reports the paths that these files have on its own machine. If such a file doesn't exist on this
 * machine, the file that `quorate init` installed is used instead.
 */
export function accessOfAgent(status: AgentStatus, installedAccess: BackupAccess | undefined): BackupAccess {
  const { encryptionKeyFile: keyFile, s3Files, last } = status;
  const existsLocally = (path: string | undefined): boolean => path !== undefined && existsSync(path);
  const isUnencrypted = keyFile === undefined && last?.encrypted === false;
  const fallbackKeyFile = isUnencrypted ? undefined : installedAccess?.encryptionKeyFile;
  return {
    target: status.targetAddress,
    encryptionKeyFile: existsLocally(keyFile) ? keyFile : fallbackKeyFile,
    s3Files: existsLocally(s3Files?.credentialsFile) ? s3Files : (installedAccess?.s3Files ?? s3Files),
  };
}
