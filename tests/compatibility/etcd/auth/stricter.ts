import type { AccessDifference } from "./matrix";
import type { AuthCase } from "./requests";

/** A way around permissions in some versions of etcd. Quorate has etcd's latest rules or stricter ones. */
export interface StricterRule {
  readonly name: string;
  covers(sent: AuthCase): boolean;
}

const isFor =
  (...operations: readonly string[]) =>
  ({ operation }: AuthCase): boolean =>
    operations.some((name) => operation.endsWith(`/${name}`));
const isNamed =
  (part: string) =>
  ({ name }: AuthCase): boolean =>
    name.includes(part);

export const STRICTER: readonly StricterRule[] = [
  {
    name: "a watch from a key on needs more than that key",
    covers: (sent) => isFor("Watch")(sent) && isNamed("from one on")(sent),
  },
  {
    name: "a range from a key on needs more than that key",
    covers: (sent) => isFor("Range", "RangeStream")(sent) && isNamed("from one on")(sent),
  },
  { name: "operations in nested transactions are checked", covers: isNamed("nested") },
  { name: "a put that returns the old value needs to read it", covers: isNamed("return the old value") },
  { name: "a put can't use a lease with keys of others", covers: isNamed("with a lease of others") },
  { name: "leases with keys of others stay", covers: isFor("LeaseRevoke") },
  {
    name: "leases are granted, renewed and shown only to those who may use their keys",
    covers: isFor("LeaseGrant", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseLeases"),
  },
  { name: "members and their status are shown only to users", covers: isFor("MemberList", "Status") },
  { name: "alarms are changed only by root", covers: isFor("Alarm") },
  {
    name: "maintenance is for root",
    covers: isFor("Compact", "MoveLeader", "Defragment", "Hash", "HashKV", "Snapshot"),
  },
  { name: "a compare needs to read the key", covers: isNamed("compare") },
  { name: "an election is observed only by those who may read it", covers: isFor("Observe") },
];

/** Differences that say nothing about who may do what. */
const OTHER_RESPONSES: readonly ((difference: AccessDifference) => boolean)[] = [
  // etcd's maintenance service passes its internal errors on.
  ({ sent, etcd, quorate }) =>
    sent.operation.includes("Maintenance/") &&
    etcd.kind === "error" &&
    quorate.kind === "error" &&
    etcd.text.replace("auth:", "etcdserver:") === quorate.text,
  // Up to 3.6, etcd refuses these to everybody but root.
  ({ sent, etcd }) => isFor("AuthStatus", "Status")(sent) && etcd.kind === "error",
  // Later versions of etcd also tell what root may do, and compact a revision twice.
  ({ sent, caller }) => isFor("RoleGet", "Compact")(sent) && caller.isRoot === true,
];

/**
 * Whether a difference is intended: Quorate refuses what a rule above covers, or the difference doesn't
 * matter.
 */
export function isIntended(difference: AccessDifference): boolean {
  const { sent, isRefused } = difference;
  return (
    OTHER_RESPONSES.some((matches) => matches(difference)) ||
    (isRefused.quorate && !isRefused.etcd && STRICTER.some(({ covers }) => covers(sent)))
  );
}
