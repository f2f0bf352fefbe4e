import { existsSync } from "node:fs";
import type { AgentStatus } from "@quorate/backup-agent";
import { ownerOf, type Owner } from "@quorate/member";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { clusterAddressOf, installationOf } from "../../connection/cluster-resolver";
import { readableMember, type BackupAccess } from "../../connection/installation";
import { becomeServiceUser } from "../../connection/service-user";
import { printWarning } from "../../output/print-warning";
import { CommandError } from "../../terminal/command-error";
import { BrokerConnection } from "./broker-connection";

export interface FoundTarget extends BackupAccess {
  readonly cluster: string;
  /** Missing if no agent has answered. */
  readonly status?: AgentStatus;
}

/**
 * Returns the backups of the cluster that the flags choose: those of its active agent, or else those in the settings of `quorate init`.
 * The caller will open their files, so on a member's machine root becomes the member's user.
 *
 * @throws {CommandError} Neither is there.
 */
export async function findTarget(flags: ConnectionFlags & { readonly from?: string }): Promise<FoundTarget> {
  const owner = flags.from === undefined ? await memberUserOf(flags) : undefined;
  if (owner !== undefined) await becomeServiceUser(owner, flags);
  const installed = installationOf(flags);
  try {
    return await askAgent(flags);
  } catch (error) {
    if (!(error instanceof CommandError) || error.exitCode === 2 || installed?.backups === undefined)
      throw error;
    printWarning(
      `no backup agent answers, so this reads ${installed.backups.target} from the settings of quorate init`,
    );
    return { ...installed.backups, cluster: installed.cluster };
  }
}

/** Returns the user of that cluster's member on this machine, if root runs this. It doesn't matter with whose secret root logs in. */
async function memberUserOf(flags: ConnectionFlags): Promise<Owner | undefined> {
  if (process.getuid?.() !== 0) return undefined;
  const installed = installationOf(flags);
  if (installed !== undefined && "owner" in installed) return installed.owner;
  const address = await clusterAddressOf(flags).catch(() => undefined); // asking the agent reports it
  const path = address?.flags.brokerCredentials;
  if (path !== undefined && /(?:^|\/)broker\/(?:admin|backup)\.nkey$/.test(path)) return ownerOf(path);
  const member = readableMember();
  const cluster = installed?.cluster ?? (address?.isDevelopment === false ? address.cluster : undefined);
  return member?.cluster === cluster ? member?.owner : undefined;
}

/** Returns the backups of the active agent, or `undefined` if none answers. */
export async function runningTarget(flags: ConnectionFlags): Promise<FoundTarget | undefined> {
  try {
    return await askAgent(flags);
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}

async function askAgent(flags: ConnectionFlags): Promise<FoundTarget> {
  await using connection = await BrokerConnection.open(flags);
  const status = await connection.status("--from");
  return { ...accessOfAgent(status, installationOf(flags)?.backups), cluster: connection.cluster, status };
}

/** The agent names the files on its own machine. Where they aren't on this one, the installed copies take their place. */
export function accessOfAgent(status: AgentStatus, installed: BackupAccess | undefined): BackupAccess {
  const { encryptionKeyFile: keyFile, s3Files, last } = status;
  const isHere = (path: string | undefined): boolean => path !== undefined && existsSync(path);
  const isPlain = keyFile === undefined && last?.encrypted === false;
  return {
    target: status.targetAddress,
    encryptionKeyFile: isHere(keyFile) ? keyFile : isPlain ? undefined : installed?.encryptionKeyFile,
    s3Files: isHere(s3Files?.credentialsFile) ? s3Files : (installed?.s3Files ?? s3Files),
  };
}
