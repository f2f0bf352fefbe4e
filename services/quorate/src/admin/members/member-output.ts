import { hexId } from "@quorate/base";
import type { Member, MemberAddition, MembershipChange, MemberStatus, ResponseHeader } from "@quorate/client";
import { siteText, type SiteOverview } from "@quorate/inspection";
import { isMajority } from "@quorate/quorum";
import { shellQuote, commandName } from "../../terminal/command-name";
import { headerFields } from "../../output/kv-fields";
import { headerJson } from "../../output/kv-json";
import {
  fieldLines,
  jsonLine,
  table,
  textLine,
  textLines,
  withoutZeros,
  type Field,
  type OutputFormat,
  type JsonObject,
} from "../../output/output-format";

/**
 * The status fields that etcdctl also prints. In the output, these fields have the same names and positions
 * as in etcdctl's.
 */
const ETCDCTL_FIELDS: ReadonlySet<string> = new Set<keyof MemberStatus>([
  "memberId",
  "clusterId",
  "leaderId",
  "revision",
  "term",
  "raftIndex",
  "appliedIndex",
  "sizeBytes",
  "version",
  "storageVersion",
  "isLearner",
  "errors",
]);

/**
 * Formats a member's status. The `json` and `fields` formats match `etcdctl endpoint status`, except that
 * they have no endpoint, because a client that connects through a broker has none.
 */
export function renderStatus(
  status: MemberStatus,
  format: OutputFormat,
  sites: readonly SiteOverview[] = [],
): Uint8Array {
  const buildFieldRows = (): string[][] => [
    ...statusRows(status),
    ...sites.map((site) => [`site ${site.name}`, siteText(site)]),
  ];
  const sitesJson = sites.map(({ name, members, isLossSurvived, roundTrips }) => ({
    name,
    members: [...members],
    isLossSurvived,
    roundTripsMs: Object.fromEntries(roundTrips.map(({ site, ms }) => [site, ms])),
  }));
  switch (format) {
    case "json":
      return jsonLine([{ Status: statusJson(status), ...(sites.length > 0 && { Sites: sitesJson }) }]);
    case "fields":
      return fieldLines([
        ["ClusterID", status.clusterId],
        ["MemberID", status.memberId],
        ["Revision", status.revision],
        ["RaftTerm", status.term],
        ["Version", status.version],
        ["StorageVersion", status.storageVersion],
        ["DBSize", status.sizeBytes],
        ["Leader", status.leaderId],
        ["IsLearner", status.isLearner],
        ["RaftIndex", status.raftIndex],
        ["RaftTerm", status.term],
        ["RaftAppliedIndex", status.appliedIndex],
        ...quorateOnlyFields(status),
        ...status.errors.map((error) => ["Error", error] as const),
      ]);
    case "simple":
      return textLines(buildFieldRows().map(([field, value]) => `${field!.padEnd(13)} ${value!}`));
    case "table":
      return table(["FIELD", "VALUE"], buildFieldRows());
  }
}

export const MEMBER_TABLE_HEADER: readonly string[] = [
  "ID",
  "STATUS",
  "NAME",
  "PEER ADDRS",
  "CLIENT ADDRS",
  "IS LEARNER",
];

export function renderMembers(
  members: readonly Member[],
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  switch (format) {
    case "json":
      return jsonLine({ header: headerJson(header), members: members.map(memberJson) });
    case "fields":
      // etcdctl writes an empty line after each member.
      return Buffer.concat([
        fieldLines(headerFields(header)),
        ...members.flatMap((member) => [fieldLines(memberFields(member)), textLine("")]),
      ]);
    case "simple":
      return textLines(members.map((member) => memberRow(member).join(", ")));
    case "table":
      return table(
        MEMBER_TABLE_HEADER,
        members.map((member) => memberRow(member)),
      );
  }
}

/** The result of adding a member, with the name of the cluster if that is known. */
export type NamedAddition = MemberAddition & { readonly cluster?: string | undefined };

/**
 * Formats the result of `member add`. The first line is the same as etcdctl's. The printed environment
 * variables are for starting a raft-node, which also needs the cluster name, a broker and a data directory.
 */
export function renderMemberAddition(
  newMemberName: string,
  addition: NamedAddition,
  format: OutputFormat,
): Uint8Array {
  const { header, member, members } = addition;
  if (format !== "simple") return renderMembershipChange(member.id, "", addition, format, member);
  return textLines([
    `Member ${paddedId(member.id)} added${member.isLearner ? " as learner" : ""} to cluster ${paddedId(header.clusterId)}`,
    "",
    `QUORATE_NAME="${newMemberName}"`,
    `QUORATE_MEMBER_ID="${hexId(member.id)}"`,
    `QUORATE_CLUSTER_ID="${hexId(header.clusterId)}"`,
    `QUORATE_INITIAL_CLUSTER_STATE="join"`,
    ...(areRaftNodes(members) ? [] : startCommandLines(newMemberName, addition)),
    ...quorumWarning(newMemberName, members),
  ]);
}

/**
 * Returns true if the members are standalone raft-node processes. Raft-nodes reach their peers through a
 * broker, and so have no HTTP peer URLs.
 */
export function areRaftNodes(members: readonly Member[]): boolean {
  return members.some(
    ({ peerUrls }) => peerUrls.length === 0 || peerUrls.some((url) => !url.startsWith("http")),
  );
}

/** Returns the command that starts an added member. */
function startCommandLines(newMemberName: string, addition: NamedAddition): string[] {
  const { member, cluster } = addition;
  const tokenHint = cluster === undefined ? ", and the others' token" : "";
  return [
    "",
    `The variables are for a raft-node. \`${commandName()} member\` finds its ids by itself. Start it with an empty directory${tokenHint}:`,
    `  ${commandName()} member --name ${shellQuote(newMemberName)} --initial-cluster-token ${cluster ?? "TOKEN"} --initial-cluster-state existing \\`,
    `    --initial-advertise-peer-urls ${shellQuote(member.peerUrls.join())} --listen-peer-urls ${shellQuote(member.peerUrls.join())} \\`,
    `    --initial-cluster ${shellQuote(initialClusterValue(newMemberName, addition))}`,
  ];
}

/**
 * Returns a warning if the cluster has no quorum until the new member starts. A new voter counts toward the
 * quorum at once. For example, a single-member cluster accepts no writes until the second member runs.
 */
export function quorumWarning(newMemberName: string, members: readonly Member[]): string[] {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const startedVoters = voters.filter((voter) => voter.name !== "");
  if (isMajority(startedVoters.length, voters.length)) return [];
  return [
    "",
    `The cluster takes no writes until ${newMemberName} runs: ${startedVoters.length} of ${voters.length} voters are no majority.`,
    `If ${newMemberName} can't come, \`${commandName()} doctor\` tells the way out.`,
  ];
}

/** Returns the value of `--initial-cluster` for a new member, as etcdctl prints it. */
export function initialClusterValue(name: string, { member, members }: MemberAddition): string {
  return members
    .flatMap((listedMember) =>
      listedMember.peerUrls.map(
        (url) =>
          `${listedMember.id === member.id ? name : listedMember.name || hexId(listedMember.id)}=${url}`,
      ),
    )
    .join();
}

/**
 * Formats the result of a membership change as etcdctl does.
 *
 * @param pastTenseVerb The change in etcdctl's words, such as "removed from".
 */
export function renderMembershipChange(
  changedMemberId: bigint,
  pastTenseVerb: string,
  { header, members }: MembershipChange,
  format: OutputFormat,
  addedMember?: Member,
): Uint8Array {
  const headerJson = { cluster_id: header.clusterId, member_id: header.memberId, raft_term: header.term };
  switch (format) {
    case "json":
      return jsonLine({
        header: headerJson,
        member: addedMember === undefined ? undefined : memberJson(addedMember),
        members: members.map(memberJson),
      });
    case "fields":
      return fieldLines([
        ["ClusterID", header.clusterId],
        ["MemberID", header.memberId],
        ["RaftTerm", header.term],
        ...members.flatMap(memberFields),
      ]);
    case "simple":
      return textLine(
        `Member ${paddedId(changedMemberId)} ${pastTenseVerb} cluster ${paddedId(header.clusterId)}`,
      );
    case "table":
      return renderMembers(members, format, header);
  }
}

/** Pads the id to sixteen characters, as etcdctl does. */
function paddedId(id: bigint): string {
  return hexId(id).padStart(16, " ");
}

function statusJson(status: MemberStatus): JsonObject {
  return withoutZeros({
    header: {
      cluster_id: status.clusterId,
      member_id: status.memberId,
      revision: status.revision,
      raft_term: status.term,
    },
    version: status.version,
    storageVersion: status.storageVersion,
    dbSize: status.sizeBytes,
    leader: status.leaderId,
    raftIndex: status.raftIndex,
    raftTerm: status.term,
    raftAppliedIndex: status.appliedIndex,
    isLearner: status.isLearner,
    errors: status.errors,
    ...Object.fromEntries(quorateOnlyFields(status)),
  });
}

/**
 * Returns the status fields that Quorate has and etcd lacks. Each field is printed under its property name,
 * so a new field of `MemberStatus` appears in the output automatically.
 */
function quorateOnlyFields(status: MemberStatus): Field[] {
  return (Object.entries(status) as Field[]).filter(([name]) => !ETCDCTL_FIELDS.has(name));
}

function statusRows(status: MemberStatus): string[][] {
  return [
    ["member", hexId(status.memberId)],
    ["cluster", hexId(status.clusterId)],
    ["leader", status.leaderId === 0n ? "none" : hexId(status.leaderId)],
    ["revision", String(status.revision)],
    ["term", String(status.term)],
    ["raft index", String(status.raftIndex)],
    ["applied index", String(status.appliedIndex)],
    ["size", `${status.sizeBytes} bytes`],
    ["version", status.version],
    ["storage", status.storageVersion],
    ["learner", String(status.isLearner)],
    ...quorateOnlyFields(status).map(([name, value]) => [name, String(value)]),
    ["errors", status.errors.join("; ") || "none"],
  ];
}

function memberJson({ id, name, peerUrls, clientUrls, isLearner }: Member): JsonObject {
  return withoutZeros({ ID: id, name, peerURLs: peerUrls, clientURLs: clientUrls, isLearner });
}

function memberFields(member: Member): [string, string | bigint | boolean][] {
  return [
    ["ID", member.id],
    ["Name", member.name],
    ...member.peerUrls.map((url): [string, string] => ["PeerURL", url]),
    ...member.clientUrls.map((url): [string, string] => ["ClientURL", url]),
    ["IsLearner", member.isLearner],
  ];
}

export function memberRow(member: Member, urlSeparator = " "): string[] {
  return [
    hexId(member.id),
    member.name === "" ? "unstarted" : "started",
    member.name,
    member.peerUrls.join(urlSeparator),
    member.clientUrls.join(urlSeparator),
    String(member.isLearner),
  ];
}
