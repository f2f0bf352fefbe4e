import { readAnchor, type DataDirectoryHandle } from "@quorate/member-directory";
import { readExpectedVoters, writeExpectedVoters } from "@quorate/raft-node";
import { CommandError } from "../../terminal/command-error";

/** Records the number of voters that the recovered cluster should get back. */
export function recordFormerVoters(dataDir: DataDirectoryHandle, clusterId: bigint, voters: number): void {
  // An earlier recovery may not have got its voters back yet. If this recovery fails, that cluster must still
  // report them as missing.
  const earlier = expectedVoterCount(dataDir);
  const clusterIds =
    earlier === undefined ? [clusterId] : [clusterId, readAnchor(dataDir.nodeDir)!.clusterId];
  writeExpectedVoters(dataDir.directory, clusterIds, Math.max(voters, earlier ?? 0));
}

/**
 * `quorate recover --voters`: changes the number of voters that a recovered member waits for.
 *
 * @returns The text to print.
 */
export function setExpectedVoters(
  dataDirs: readonly DataDirectoryHandle[],
  voters: number,
  isDryRun: boolean,
): string {
  const dataDir = dataDirs.find((candidate) => expectedVoterCount(candidate) !== undefined);
  if (dataDir === undefined)
    throw new CommandError(
      "No member here waits for voters, so nothing was changed. Give --voters after a recovery, at the member that `quorate doctor` names.",
    );
  const change = `${voters} ${voters === 1 ? "voter" : "voters"}, in place of ${expectedVoterCount(dataDir)}`;
  if (isDryRun) return `Without --dry-run, the cluster would count as whole with ${change}.`;
  writeExpectedVoters(dataDir.directory, [readAnchor(dataDir.nodeDir)!.clusterId], voters);
  return `The cluster now counts as whole with ${change}.`;
}

function expectedVoterCount({ directory, nodeDir }: DataDirectoryHandle): number | undefined {
  return readExpectedVoters(directory, readAnchor(nodeDir)?.clusterId);
}
