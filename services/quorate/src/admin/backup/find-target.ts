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

/** The backup target of a cluster, with what is needed to open it. */
export interface FoundTarget extends BackupAccess {
  readonly cluster: string;
  /** The status of the active agent. Missing if no agent has responded. */
  readonly status?: AgentStatus;
}

/**
 * Finds the backup target of the cluster that the flags select: that of its active agent, or else the one in
 * the settings of `quorate init`. The caller will open the target's files, so on a member's machine root
 * switches to the member's user.
 *
 * @throws {CommandError} There is neither an agent nor such a setting.
 */
export async function findTarget(flags: ConnectionFlags & { readonly from?: string }): Promise<FoundTarget> {
  const owner = flags.from === undefined ? await findMemberUser(flags) : undefined;
  if (owner !== undefined) await becomeServiceUser(owner, flags);
  const installed = findInstallation(flags);
  try {
    return await queryAgentTarget(flags);
  } catch (error) {
    if (!(error instanceof CommandError) || error.exitCode === 2 || installed?.backups === undefined)
      throw error;
    printWarning(
      `no backup agent answers, so this reads ${installed.backups.target} from the settings of quorate init`,
    );
    return { ...installed.backups, cluster: installed.cluster };
  }
}

/**
 * Returns the OS user that runs the cluster's member on this machine, if this command runs as root. It
 * doesn't matter with whose secret root logs in.
 */
async function findMemberUser(flags: ConnectionFlags): Promise<Owner | undefined> {
  if (process.getuid?.() !== 0) return undefined;
  const installed = findInstallation(flags);
  if (installed !== undefined && "owner" in installed) return installed.owner;
  // The request to the agent will report the error.
  const address = await resolveClusterAddress(flags).catch(() => undefined);
  const path = address?.flags.brokerCredentials;
  if (path !== undefined && /(?:^|\/)broker\/(?:admin|backup)\.nkey$/.test(path)) return ownerOf(path);
  const member = readableMember();
  const cluster = installed?.cluster ?? (address?.isDevelopment === false ? address.cluster : undefined);
  return member?.cluster === cluster ? member?.owner : undefined;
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
 * Returns how to open the agent's target from this machine. The agent reports paths on its own machine. If
 * such a file doesn't exist here, the installed copy is used instead.
 */
export function accessOfAgent(status: AgentStatus, installed: BackupAccess | undefined): BackupAccess {
  const { encryptionKeyFile: keyFile, s3Files, last } = status;
  const existsLocally = (path: string | undefined): boolean => path !== undefined && existsSync(path);
  const isUnencrypted = keyFile === undefined && last?.encrypted === false;
  const fallbackKeyFile = isUnencrypted ? undefined : installed?.encryptionKeyFile;
  return {
    target: status.targetAddress,
    encryptionKeyFile: existsLocally(keyFile) ? keyFile : fallbackKeyFile,
    s3Files: existsLocally(s3Files?.credentialsFile) ? s3Files : (installed?.s3Files ?? s3Files),
  };
}
