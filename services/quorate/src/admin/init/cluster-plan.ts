import { isIP, isIPv6 } from "node:net";
import { isAbsolute } from "node:path";
import { fileURLToPath } from "node:url";
import { s3AddressProblem } from "@quorate/backup";
import { messageOf } from "@quorate/base";
import { addressProblem } from "@quorate/witness";
import type { ClusterPlan, PlannedMember } from "../../installation/admin-files";
import { LOCAL_BACKUPS } from "../../installation/layout";
import { usageError } from "../../terminal/command-error";
import { parseClusterFlag } from "../broker/broker-config-command";

/** What one run of `quorate init` requests. */
export interface PlanRequest {
  readonly cluster?: string | undefined;
  readonly members: readonly Omit<PlannedMember, "isInitial">[];
  /** The names of decommissioned machines, which are dropped from the plan. */
  readonly forget?: readonly string[] | undefined;
  readonly witness?: string | undefined;
  readonly backupTarget?: string | undefined;
  readonly localBackups?: boolean | undefined;
}

export const CLUSTER_DEFAULT = "prod";
/** Matches a valid member name. The name is also used for a systemd instance and a directory. */
const MEMBER_NAME = /^[A-Za-z0-9][A-Za-z0-9_.-]*$/;

/**
 * Adds a request to the plan of the earlier runs. Whatever the request leaves out stays as it was.
 *
 * @throws {CommandError} The request is invalid, or contradicts the earlier runs.
 */
export function extendPlan(earlier: ClusterPlan | undefined, request: PlanRequest): ClusterPlan {
  const cluster = request.cluster ?? earlier?.cluster ?? CLUSTER_DEFAULT;
  if (earlier !== undefined && cluster !== earlier.cluster)
    throw usageError(`This directory belongs to the cluster ${earlier.cluster}. Give another --out.`);
  parseClusterFlag(cluster);
  const { forget = [] } = request;
  const dropped = earlier?.members.filter(({ name }) => forget.includes(name)) ?? [];
  const members = earlier?.members.filter((member) => !dropped.includes(member)) ?? [];
  const forgotten = [...(earlier?.forgotten ?? []), ...dropped.filter(({ isInitial }) => isInitial)];
  const unknown = forget.find((name) => ![...dropped, ...forgotten].some((member) => member.name === name));
  if (unknown !== undefined) throw usageError(`There is no machine ${unknown} to forget.`);
  for (const member of request.members)
    if (isNew(member, members)) members.push({ ...member, isInitial: earlier === undefined });
  if (members.length === 0) throw usageError("Name each machine with --member NAME=ADDRESS.");
  if (members.length === 1 && !members[0]!.isInitial)
    throw usageError(
      `${members[0]!.name} would have no other machine to join. Add one with --member in the same run.`,
    );
  const { witness = earlier?.witness } = request;
  const backupTarget = chooseBackupTarget(request, earlier);
  checkStores(witness, backupTarget);
  const formerWitnesses = [...new Set([...(earlier?.formerWitnesses ?? []), earlier?.witness])].filter(
    (former): former is string => former !== undefined && former !== witness,
  );
  return { cluster, members, forgotten, witness, formerWitnesses, backupTarget };
}

function chooseBackupTarget(
  { backupTarget, localBackups }: PlanRequest,
  earlier: ClusterPlan | undefined,
): string {
  if (localBackups === true && backupTarget !== undefined)
    throw usageError("Give either --backup-target or --local-backups.");
  const target = localBackups === true ? LOCAL_BACKUPS : (backupTarget ?? earlier?.backupTarget);
  if (target !== undefined) return target;
  throw usageError(
    "Say where the backups go: --backup-target s3://BUCKET/PREFIX, or --backup-target DIRECTORY on a share. " +
      `With --local-backups they stay in ${LOCAL_BACKUPS} on the members' own disks${earlier === undefined ? "" : ", as so far"}, and are lost with those.`,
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
 * Returns true if a requested member isn't in the plan yet, and throws if it is invalid or conflicts with a
 * planned one.
 */
function isNew({ name, hosts }: PlanRequest["members"][number], members: readonly PlannedMember[]): boolean {
  const [address = ""] = hosts;
  const existing = members.find((member) => member.name === name);
  if (existing?.hosts.join() === hosts.join()) return false;
  if (existing !== undefined)
    throw usageError(
      `${name} is at ${existing.hosts.join()} already. If that machine is gone, give --forget ${name} too. If the cluster has never run, delete the directory and begin again.`,
    );
  if (!MEMBER_NAME.test(name))
    throw usageError(`The name ${name} must begin with a letter or digit, and have only those, _ . and -.`);
  if (/^(?:\*|0\.0\.0\.0$|::$)/.test(address))
    throw usageError(`The first address of ${name} must be one that the other machines can connect to.`);
  const mistyped = hosts.find((host) => /^[\d.]+$/.test(host) && isIP(host) === 0);
  if (mistyped !== undefined) throw usageError(`${mistyped} of ${name} is no IP address.`);
  const sameAddress = members.find(
    ({ hosts: [other = ""] }) => canonicalHost(other) === canonicalHost(address),
  );
  if (sameAddress !== undefined)
    throw usageError(
      `${name} has the address of ${sameAddress.name}. Each member needs a machine of its own.`,
    );
  return true;
}

/** Normalizes a host for comparison. An IPv6 address has many spellings, and DNS ignores case. */
function canonicalHost(host: string): string {
  return URL.parse(`https://${isIPv6(host) ? `[${host}]` : host}`)?.hostname ?? host;
}

function checkStores(witness: string | undefined, backupTarget: string | undefined): void {
  const problem = witness === undefined ? undefined : (addressProblem(witness) ?? bucketProblem(witness));
  if (problem !== undefined) throw usageError(`--witness is invalid: ${problem}.`);
  const backupTargetProblem = backupTarget === undefined ? undefined : targetProblem(backupTarget);
  if (backupTargetProblem !== undefined)
    throw usageError(`--backup-target is invalid: ${backupTargetProblem}.`);
  // A bad address must be refused before any file is written.
  for (const address of [witness, backupTarget]) localDirectoryOf(address);
}

function targetProblem(target: string): string | undefined {
  const isKnownKind = /^(?:s3:\/\/|file:\/\/\/)/.test(target) ? URL.canParse(target) : isAbsolute(target);
  return isKnownKind && !/\p{Cc}/u.test(target)
    ? bucketProblem(target)
    : "give s3://BUCKET/PREFIX, or the absolute path of a directory on the machines";
}

/**
 * Returns what is wrong with an S3 address, if anything.
 *
 * @param address A valid URL, or a path.
 */
function bucketProblem(address: string): string | undefined {
  if (!address.startsWith("s3://")) return undefined;
  const url = new URL(address);
  const endpoint = URL.parse(url.searchParams.get("endpoint") ?? "");
  return [url, endpoint].some((parsed) => parsed !== null && parsed.username + parsed.password !== "")
    ? "credentials don't belong into an address. Give --s3-credentials"
    : s3AddressProblem(url);
}
