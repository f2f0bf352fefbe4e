import { hexId } from "@quorate/base";
import type { Member, MemberAddition, MembershipChange, MemberStatus, ResponseHeader } from "@quorate/client";
import { siteText, type SiteOverview } from "@quorate/inspection";
import { isMajority } from "@quorate/quorum";
import { shellWord, commandName } from "../../terminal/command-name";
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

/** The values of a status that have an etcdctl name and place in the output. */
const PLACED: ReadonlySet<string> = new Set<keyof MemberStatus>([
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

/** Writes JSON and fields like `etcdctl endpoint status`, but without the endpoint, because clients of a broker have none. */
export function renderStatus(
  status: MemberStatus,
  format: OutputFormat,
  sites: readonly SiteOverview[] = [],
): Uint8Array {
  const rows = (): string[][] => [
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
        ...otherValues(status),
        ...status.errors.map((error) => ["Error", error] as const),
      ]);
    case "simple":
      return textLines(rows().map(([field, value]) => `${field!.padEnd(13)} ${value!}`));
    case "table":
      return table(["FIELD", "VALUE"], rows());
  }
}

export const MEMBER_HEAD: readonly string[] = [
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
        MEMBER_HEAD,
        members.map((member) => memberRow(member)),
      );
  }
}

export type NamedAddition = MemberAddition & { readonly cluster?: string | undefined };

/** The first line is that of etcdctl. The variables are for a raft-node, which also needs the cluster's name, a broker and a directory. */
export function renderAddition(name: string, added: NamedAddition, format: OutputFormat): Uint8Array {
  const { header, member, members } = added;
  if (format !== "simple") return renderChange(member.id, "", added, format, member);
  return textLines([
    `Member ${padded(member.id)} added${member.isLearner ? " as learner" : ""} to cluster ${padded(header.clusterId)}`,
    "",
    `QUORATE_NAME="${name}"`,
    `QUORATE_MEMBER_ID="${hexId(member.id)}"`,
    `QUORATE_CLUSTER_ID="${hexId(header.clusterId)}"`,
    `QUORATE_INITIAL_CLUSTER_STATE="join"`,
    ...(areRaftNodes(members) ? [] : startOf(name, added)),
    ...majorityNote(name, members),
  ]);
}

/** The peers of a raft-node are reached through a broker. */
export function areRaftNodes(members: readonly Member[]): boolean {
  return members.some(
    ({ peerUrls }) => peerUrls.length === 0 || peerUrls.some((url) => !url.startsWith("http")),
  );
}

/** Returns the command that starts an added member. */
function startOf(name: string, added: NamedAddition): string[] {
  const { member, cluster } = added;
  const token = cluster === undefined ? ", and the others' token" : "";
  return [
    "",
    `The variables are for a raft-node. \`${commandName()} member\` finds its ids by itself. Start it with an empty directory${token}:`,
    `  ${commandName()} member --name ${shellWord(name)} --initial-cluster-token ${cluster ?? "TOKEN"} --initial-cluster-state existing \\`,
    `    --initial-advertise-peer-urls ${shellWord(member.peerUrls.join())} --listen-peer-urls ${shellWord(member.peerUrls.join())} \\`,
    `    --initial-cluster ${shellWord(initialCluster(name, added))}`,
  ];
}

/** A new voter counts at once. So a cluster of one takes no writes until the second member runs. */
export function majorityNote(name: string, members: readonly Member[]): string[] {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const started = voters.filter((voter) => voter.name !== "");
  if (isMajority(started.length, voters.length)) return [];
  return [
    "",
    `The cluster takes no writes until ${name} runs: ${started.length} of ${voters.length} voters are no majority.`,
    `If ${name} can't come, \`${commandName()} doctor\` tells the way out.`,
  ];
}

/** Returns the value of `--initial-cluster` for a new member, as etcdctl prints it. */
export function initialCluster(name: string, { member, members }: MemberAddition): string {
  return members
    .flatMap((one) =>
      one.peerUrls.map((url) => `${one.id === member.id ? name : one.name || hexId(one.id)}=${url}`),
    )
    .join();
}

/** @param done The change in etcdctl's words, such as "removed from". */
export function renderChange(
  id: bigint,
  done: string,
  { header, members }: MembershipChange,
  format: OutputFormat,
  member?: Member,
): Uint8Array {
  const headerJson = { cluster_id: header.clusterId, member_id: header.memberId, raft_term: header.term };
  switch (format) {
    case "json":
      return jsonLine({
        header: headerJson,
        member: member === undefined ? undefined : memberJson(member),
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
      return textLine(`Member ${padded(id)} ${done} cluster ${padded(header.clusterId)}`);
    case "table":
      return renderMembers(members, format, header);
  }
}

/** Pads the id to sixteen characters, as etcdctl does. */
function padded(id: bigint): string {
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
    ...Object.fromEntries(otherValues(status)),
  });
}

/** Returns the values that only Quorate has. They are printed under their own names, so a new one needs no edit here. */
function otherValues(status: MemberStatus): Field[] {
  return (Object.entries(status) as Field[]).filter(([name]) => !PLACED.has(name));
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
    ...otherValues(status).map(([name, value]) => [name, String(value)]),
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

export function memberRow(member: Member, betweenUrls = " "): string[] {
  return [
    hexId(member.id),
    member.name === "" ? "unstarted" : "started",
    member.name,
    member.peerUrls.join(betweenUrls),
    member.clientUrls.join(betweenUrls),
    String(member.isLearner),
  ];
}
