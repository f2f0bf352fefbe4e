import { isIP, isIPv6 } from "node:net";
import { isAbsolute, normalize } from "node:path";
import { fileURLToPath } from "node:url";
import { s3AddressProblem } from "@quorate/backup";
import { messageOf } from "@quorate/base";
import { whyAddressIsInvalid } from "@quorate/witness";
import type { ClusterPlan, PlannedMember } from "../../installation/admin-files";
import { LOCAL_BACKUPS_DIRECTORY } from "../../installation/layout";
import { usageError } from "../../terminal/command-error";
import { parseClusterFlag } from "../broker/broker-config-command";

/** The changes to the cluster plan (its machines and settings) that one run of `quorate init` requests. */
export interface PlanRequest {
  readonly cluster?: string | undefined;
  readonly members: readonly Omit<PlannedMember, "isInitial">[];
  /** The names of decommissioned machines, which are dropped from the plan. */
  readonly forget?: readonly string[] | undefined;
  readonly witness?: string | undefined;
  /** The address at which the backups are stored: an S3 URL, or a directory on a share. */
  readonly backupTarget?: string | undefined;
  /** If true, the backups are stored on the members' own disks instead. */
  readonly localBackups?: boolean | undefined;
}

export const CLUSTER_DEFAULT = "prod";
/**
 * Matches a valid member name. The characters are restricted because the name is also used for a systemd
 * instance and a directory.
 */
const MEMBER_NAME_PATTERN = /^[A-Za-z0-9][A-Za-z0-9_.-]*$/;

/**
 * Merges the flags of this `quorate init` run into the cluster plan of the earlier runs. Settings that this
 * run omits stay unchanged.
 *
 * @throws {CommandError} The request is invalid, or contradicts the earlier runs.
 */
export function extendPlan(earlierPlan: ClusterPlan | undefined, request: PlanRequest): ClusterPlan {
  const cluster = request.cluster ?? earlierPlan?.cluster ?? CLUSTER_DEFAULT;
  if (earlierPlan !== undefined && cluster !== earlierPlan.cluster)
    throw usageError(`This directory belongs to the cluster ${earlierPlan.cluster}. Give another --out.`);
  parseClusterFlag(cluster);
  const { forget: namesToForget = [] } = request;
  const droppedMembers = earlierPlan?.members.filter(({ name }) => namesToForget.includes(name)) ?? [];
  const members = earlierPlan?.members.filter((member) => !droppedMembers.includes(member)) ?? [];
  const forgottenInitialMembers = [
    ...(earlierPlan?.forgotten ?? []),
    ...droppedMembers.filter(({ isInitial }) => isInitial),
  ];
  const unknownName = namesToForget.find(
    (name) => ![...droppedMembers, ...forgottenInitialMembers].some((member) => member.name === name),
  );
  if (unknownName !== undefined) throw usageError(`There is no machine ${unknownName} to forget.`);
  for (const member of request.members)
    if (isNewMember(member, members)) members.push({ ...member, isInitial: earlierPlan === undefined });
  if (members.length === 0) throw usageError("Name each machine with --member NAME=ADDRESS.");
  if (members.length === 1 && !members[0]!.isInitial)
    throw usageError(
      `${members[0]!.name} would have no other machine to join. Add one with --member in the same run.`,
    );
  const { witness = earlierPlan?.witness } = request;
  const backupTarget = chooseBackupTarget(request, earlierPlan);
  checkWitnessAndBackupAddresses(witness, backupTarget);
  const formerWitnesses = [
    ...new Set([...(earlierPlan?.formerWitnesses ?? []), earlierPlan?.witness]),
  ].filter(
    (formerWitness): formerWitness is string => formerWitness !== undefined && formerWitness !== witness,
  );
  return { cluster, members, forgotten: forgottenInitialMembers, witness, formerWitnesses, backupTarget };
}

/** Returns the members that the first run has named, including the forgotten ones. */
export function initialMembersOf({ members, forgotten }: ClusterPlan): PlannedMember[] {
  return [...members, ...forgotten].filter(({ isInitial }) => isInitial);
}

/**
 * Returns true if the member may bootstrap a cluster when its disk is empty. Otherwise it joins the others.
 *
 * Initial members bootstrap only if all of them are empty. The only initial member has nobody to ask, so once
 * the cluster has grown, the loss of its disk would begin a second, empty cluster.
 */
export function mayBootstrap(plan: ClusterPlan, { isInitial }: PlannedMember): boolean {
  return isInitial && (initialMembersOf(plan).length > 1 || plan.members.length === 1);
}

function chooseBackupTarget(
  { backupTarget, localBackups }: PlanRequest,
  earlierPlan: ClusterPlan | undefined,
): string {
  if (localBackups === true && backupTarget !== undefined)
    throw usageError("Give either --backup-target or --local-backups.");
  const target =
    localBackups === true ? LOCAL_BACKUPS_DIRECTORY : (backupTarget ?? earlierPlan?.backupTarget);
  if (target !== undefined) return target;
  throw usageError(
    "Say where the backups go: --backup-target s3://BUCKET/PREFIX, or --backup-target DIRECTORY on a share. " +
      `With --local-backups they stay in ${LOCAL_BACKUPS_DIRECTORY} on the members' own disks${earlierPlan === undefined ? "" : ", as so far"}, and are lost with those.`,
  );
}

/**
 * Returns the directory of a witness or a backup target, or `undefined` for an S3 bucket.
 *
 * @throws {CommandError} The address is an invalid file URL.
 */
export function localDirectoryOf(address: string | undefined): string | undefined {
  if (address === undefined || address.startsWith("s3://")) return undefined;
  try {
    return address.startsWith("file:") ? fileURLToPath(address) : address;
  } catch (error) {
    throw usageError(`${address} names no directory: ${messageOf(error)}. In a URL, write % as %25.`);
  }
}

/**
 * Returns true if a requested member isn't in the cluster plan yet. Throws if the member is invalid or
 * conflicts with a member in the plan.
 */
function isNewMember(
  { name, hosts }: PlanRequest["members"][number],
  members: readonly PlannedMember[],
): boolean {
  const [address = ""] = hosts;
  const plannedMember = members.find((member) => member.name === name);
  if (plannedMember?.hosts.join() === hosts.join()) return false;
  if (plannedMember !== undefined)
    throw usageError(
      `${name} is at ${plannedMember.hosts.join()} already. If that machine is gone, give --forget ${name} too. If the cluster has never run, delete the directory and begin again.`,
    );
  if (!MEMBER_NAME_PATTERN.test(name))
    throw usageError(`The name ${name} must begin with a letter or digit, and have only those, _ . and -.`);
  if (/^(?:\*|0\.0\.0\.0$|::$)/.test(address))
    throw usageError(`The first address of ${name} must be one that the other machines can connect to.`);
  const invalidIpAddress = hosts.find((host) => /^[\d.]+$/.test(host) && isIP(host) === 0);
  if (invalidIpAddress !== undefined) throw usageError(`${invalidIpAddress} of ${name} is no IP address.`);
  const memberWithSameAddress = members.find(
    ({ hosts: [other = ""] }) => canonicalHost(other) === canonicalHost(address),
  );
  if (memberWithSameAddress !== undefined)
    throw usageError(
      `${name} has the address of ${memberWithSameAddress.name}. Each member needs a machine of its own.`,
    );
  return true;
}

/** Normalizes a host for comparison. An IPv6 address has many spellings, and DNS ignores case. */
function canonicalHost(host: string): string {
  return URL.parse(`https://${isIPv6(host) ? `[${host}]` : host}`)?.hostname ?? host;
}

function checkWitnessAndBackupAddresses(witness: string | undefined, backupTarget: string | undefined): void {
  const witnessProblem =
    witness === undefined ? undefined : (whyAddressIsInvalid(witness) ?? storeProblem(witness));
  if (witnessProblem !== undefined) throw usageError(`--witness is invalid: ${witnessProblem}.`);
  const backupTargetProblem = backupTarget === undefined ? undefined : findBackupTargetProblem(backupTarget);
  if (backupTargetProblem !== undefined)
    throw usageError(`--backup-target is invalid: ${backupTargetProblem}.`);
}

function findBackupTargetProblem(target: string): string | undefined {
  const isSupportedAddress = /^(?:s3:\/\/|file:\/\/\/)/.test(target)
    ? URL.canParse(target)
    : isAbsolute(target);
  return isSupportedAddress && !/\p{Cc}/u.test(target)
    ? storeProblem(target)
    : "give s3://BUCKET/PREFIX, or the absolute path of a directory on the machines";
}

/**
 * Returns what is wrong with the bucket or directory of a witness or a backup target, if anything.
 *
 * @param address A valid URL, or a path.
 */
function storeProblem(address: string): string | undefined {
  const directory = localDirectoryOf(address);
  return directory === undefined ? bucketProblem(address) : sandboxProblem(directory);
}

/** The systemd units run with `ProtectHome` and `PrivateTmp`, so they can't keep data in some directories. */
function sandboxProblem(directory: string): string | undefined {
  const [, homeDirectory, tempDirectory] =
    /^(?:(\/home|\/root|\/run\/user)|(\/tmp|\/var\/tmp))(?:\/|$)/.exec(normalize(directory)) ?? [];
  const remedy = "Choose a directory elsewhere, such as below /mnt or /srv";
  if (homeDirectory !== undefined)
    return `the systemd units can't see ${directory}, because they hide ${homeDirectory}. ${remedy}`;
  if (tempDirectory !== undefined)
    return `each systemd unit has a ${tempDirectory} of its own, so all in ${directory} would be lost when it stops. ${remedy}`;
  return undefined;
}

function bucketProblem(address: string): string | undefined {
  const url = new URL(address);
  const endpoint = URL.parse(url.searchParams.get("endpoint") ?? "");
  return [url, endpoint].some((parsed) => parsed !== null && parsed.username + parsed.password !== "")
    ? "credentials don't belong into an address. Give --s3-credentials"
    : s3AddressProblem(url);
}
