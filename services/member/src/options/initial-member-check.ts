import { parseInitialCluster } from "@quorate/member-directory";
import type { OptionsOf } from "@quorate/options";
import { checkOmittedMembers } from "@quorate/raft-node";
import { MEMBER_OPTIONS } from "./member-option-definitions";

type InitialMemberOptions = Pick<GivenOptions, "name" | "listenPeerUrls"> & Partial<GivenOptions>;
type GivenOptions = OptionsOf<typeof MEMBER_OPTIONS>;

/**
 * Checks the flags that describe the initial members.
 *
 * @param hasData True if the member has run before. The flags are then ignored, and so not checked.
 * @returns An error message for each problem.
 */
export function checkInitialMembers(options: InitialMemberOptions, hasData: boolean): string[] {
  if (hasData) return [];
  const { name, initialCluster } = options;
  const problems = checkOmittedMembers(
    options.initialClusterWithout,
    parseInitialCluster(initialCluster ?? ""),
  );
  if (options.join !== undefined && (initialCluster ?? options.discoverySrv) !== undefined)
    return ["--join takes the place of --initial-cluster and --discovery-srv: give only one of them"];
  if (initialCluster === undefined) return problems;
  if (options.discoverySrv !== undefined)
    problems.push("--initial-cluster and --discovery-srv exclude each other");
  const ownEntry = parseInitialCluster(initialCluster).find((initialMember) => initialMember.name === name);
  const advertisedUrls = advertisedPeerUrls(options);
  if (ownEntry === undefined) problems.push(`--initial-cluster does not name ${name}, which is --name`);
  else if (schemesAndPorts(ownEntry.peerUrls) !== schemesAndPorts(advertisedUrls))
    problems.push(
      `--initial-cluster has ${ownEntry.peerUrls.join()} for ${name}, but --initial-advertise-peer-urls is ${advertisedUrls.join()}`,
    );
  return problems;
}

export function advertisedPeerUrls(
  options: Pick<InitialMemberOptions, "listenPeerUrls" | "initialAdvertisePeerUrls">,
): readonly string[] {
  return options.initialAdvertisePeerUrls ?? options.listenPeerUrls;
}

/**
 * Returns the peer URLs that `--initial-cluster` lists for this member. They may name a different host than
 * `--initial-advertise-peer-urls`, which etcd accepts if both hosts resolve to the same address. The other
 * members know this member by the URLs in `--initial-cluster`.
 */
export function initialPeerUrls({
  name,
  initialCluster,
}: InitialMemberOptions): readonly string[] | undefined {
  if (initialCluster === undefined) return undefined;
  return parseInitialCluster(initialCluster).find((initialMember) => initialMember.name === name)?.peerUrls;
}

function schemesAndPorts(urls: readonly string[]): string {
  return urls
    .map((url) => url.replace(/^(\w+:)\/\/.*(:\d+)$/, "$1$2"))
    .sort()
    .join();
}
