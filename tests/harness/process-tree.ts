import { readFileSync } from "node:fs";

/**
 * The ids of a process and all its running descendants. On other systems than Linux, only the process itself.
 */
export function processTree(pid: number): readonly number[] {
  return [pid, ...childrenOf(pid).flatMap(processTree)];
}

function childrenOf(pid: number): readonly number[] {
  try {
    const text = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8");
    return text.split(" ").filter(Boolean).map(Number);
  } catch {
    return []; // the process has ended
  }
}

/** The id of a member's nats-server, if one runs. */
export function brokerOf(member: number): number | undefined {
  return processTree(member).find((pid) => {
    try {
      return readFileSync(`/proc/${pid}/comm`, "utf8") === "nats-server\n";
    } catch {
      return false; // the process has ended
    }
  });
}
