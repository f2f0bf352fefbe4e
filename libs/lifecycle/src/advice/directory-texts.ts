import type { DirectoryChange, DirectoryProblem } from "../data-directory";

/**
 * The paths that the texts name: the data directory, its subdirectory `member`, and Quorate's own
 * subdirectory after a takeover from etcd.
 */
export type DataDirectoryPaths = Readonly<Record<"folder" | "member" | "own", string>>;

export const DIRECTORY_CHANGE_TEXTS: Readonly<Record<DirectoryChange, string>> = {
  removed: "member/ was removed",
  replaced: "member/ was replaced",
  "etcd-ran-again": "etcd has run again after a takeover that did not finish",
};

export function directoryProblemText(
  problem: DirectoryProblem,
  { folder: directory, member, own }: DataDirectoryPaths,
): string {
  const howToDecide = `Decide for all members, while all are stopped: to go on with the data of etcd, move ${own} away on each`;
  switch (problem.kind) {
    case "half-restored":
      return `A restore into ${problem.directory} did not finish, so the directory holds only half of a backup. Empty it and restore again.`;
    case "nested":
      return `${member} holds another directory "member". Put that one in its place, or move it away.`;
    case "replaced-by-other-files":
      return `${member} was replaced, but holds no whole data of etcd or Quorate. Put whole data there, or remove it to start without data.`;
    case "mixed":
      return (
        `Files were written into ${member} over the data that were there. To serve a restore, move that directory away and put ` +
        "the restored one in its place. To go on with the former data, move the new files away."
      );
    case "etcd-data-gone":
      return (
        `The takeover in ${directory} did not finish, and the data of etcd are gone from ${member}. Put them back. To start without data, ` +
        `move ${own} away, too.`
      );
    case "etcd-ran-during-takeover":
      return (
        `etcd has run again in ${directory} after a takeover that this member did not finish. ${howToDecide}. If the others have served as ` +
        "Quorate and their data count, remove this member, add it again, and start it with an empty directory."
      );
    case "diverged": {
      const { etcdRanAt, quorateRanAt } = problem;
      const newer = etcdRanAt > quorateRanAt ? "etcd" : "Quorate";
      // eslint-disable-next-line no-restricted-globals -- it formats a time, and reads no clock
      const when = new Date(Math.max(etcdRanAt, quorateRanAt)).toISOString();
      return (
        `etcd has run again in ${directory} since Quorate took its data over, so each has writes that the other lacks. The data of ${newer} are newer ` +
        `(${when}), if the times of the files are right. A copy or a wrong clock changes them. ${howToDecide}; to go on with those of Quorate, move snap and wal out of ${member} on each.`
      );
    }
  }
}
