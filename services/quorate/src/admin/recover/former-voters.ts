import { readAnchor, type DataDirectoryHandle } from "@quorate/member-directory";
import { readExpectedVoters, writeExpectedVoters } from "@quorate/raft-node";
import { CommandError } from "../../terminal/command-error";

/** Records the number of voters that the recovered cluster should get back. */
export function recordFormerVoters(dataDir: DataDirectoryHandle, clusterId: bigint, voters: number): void {
  // The cluster from an earlier recovery may still be missing voters. Keep the record valid for that
  // cluster's id too, so that the missing voters are still reported if this recovery fails.
  const earlierVoterCount = expectedVoterCount(dataDir);
  const clusterIds =
    earlierVoterCount === undefined ? [clusterId] : [clusterId, readAnchor(dataDir.nodeDir)!.clusterId];
  writeExpectedVoters(dataDir.directory, clusterIds, Math.max(voters, earlierVoterCount ?? 0));
}

/**
 * `quorate recover --voters`: changes how many voters a recovered cluster must regain before it counts as
 * complete.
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
  const changeText = `${voters} ${voters === 1 ? "voter" : "voters"}, in place of ${expectedVoterCount(dataDir)}`;
  if (isDryRun) return `Without --dry-run, the cluster would count as whole with ${changeText}.`;
  writeExpectedVoters(dataDir.directory, [readAnchor(dataDir.nodeDir)!.clusterId], voters);
  return `The cluster now counts as whole with ${changeText}.`;
}

function expectedVoterCount({ directory, nodeDir }: DataDirectoryHandle): number | undefined {
  return readExpectedVoters(directory, readAnchor(nodeDir)?.clusterId);
}
