import type { DirectoryChange, DirectoryProblem } from "../data-directory";

/**
 * The paths that error messages about a data directory mention. `folder` is the data directory, `member` is
 * its subdirectory `member/`, and `own` is the subdirectory that Quorate creates when it takes over etcd's
 * data.
 */
export type DataDirectoryPaths = Readonly<Record<"folder" | "member" | "own", string>>;

export const DIRECTORY_CHANGE_TEXTS: Readonly<Record<DirectoryChange, string>> = {
  removed: "member/ was removed",
  replaced: "member/ was replaced",
  "etcd-ran-again": "etcd has run again after a takeover that did not finish",
};

export function directoryProblemText(
  problem: DirectoryProblem,
  { folder: directory, member: memberDir, own: quorateDir }: DataDirectoryPaths,
): string {
  const howToDecide = `Decide for all members, while all are stopped: to go on with the data of etcd, move ${quorateDir} away on each`;
  switch (problem.kind) {
    case "half-restored":
      return `A restore into ${problem.directory} did not finish, so the directory holds only half of a backup. Empty it and restore again.`;
    case "nested":
      return `${memberDir} holds another directory "member". Put that one in its place, or move it away.`;
    case "replaced-by-other-files":
      return `${memberDir} was replaced, but holds no whole data of etcd or Quorate. Put whole data there, or remove it to start without data.`;
    case "mixed":
      return (
        `Files were written into ${memberDir} over the data that were there. To serve a restore, move that directory away and put ` +
        "the restored one in its place. To go on with the former data, move the new files away."
      );
    case "etcd-data-gone":
      return (
        `The takeover in ${directory} did not finish, and the data of etcd are gone from ${memberDir}. Put them back. To start without data, ` +
        `move ${quorateDir} away, too.`
      );
    case "etcd-ran-during-takeover":
      return (
        `etcd has run again in ${directory} after a takeover that this member did not finish. ${howToDecide}. If the others have served as ` +
        "Quorate and their data count, remove this member, add it again, and start it with an empty directory."
      );
    case "diverged": {
      const { etcdRanAt, quorateRanAt } = problem;
      const newerProgram = etcdRanAt > quorateRanAt ? "etcd" : "Quorate";
      // eslint-disable-next-line no-restricted-globals -- it formats a time, and reads no clock
      const lastRunTime = new Date(Math.max(etcdRanAt, quorateRanAt)).toISOString();
      return (
        `etcd has run again in ${directory} since Quorate took its data over, so each has writes that the other lacks. The data of ${newerProgram} are newer ` +
        `(${lastRunTime}), if the times of the files are right. A copy or a wrong clock changes them. ${howToDecide}; to go on with those of Quorate, move snap and wal out of ${memberDir} on each.`
      );
    }
  }
}
