import { writeFileSync } from "node:fs";
import { basename } from "node:path";

export type EtcdTool = "etcdctl" | "etcdutl";
export type InvokedName = "etcd" | EtcdTool | "quorate";

const SYMLINK_NAMES: readonly InvokedName[] = ["etcd", "etcdctl", "etcdutl"];

/**
 * Returns the name under which this program was started: "etcd", "etcdctl" or "etcdutl" if it was started
 * through a symlink with that name, and otherwise "quorate".
 */
export function invokedName(): InvokedName {
  return SYMLINK_NAMES.find((name) => name === basename(process.argv[1] ?? "", ".js")) ?? "quorate";
}

/**
 * Sets the process name, so that `ps -C` and `pgrep` find this process. Node would otherwise name it
 * "MainThread". Setting `process.title` instead would also overwrite the visible arguments.
 */
export function nameProcess(): void {
  try {
    writeFileSync("/proc/self/comm", invokedName());
  } catch {
    // Only Linux has this file.
  }
}

/**
 * Converts the arguments to those of `quorate`. If the program was invoked as `etcd`, they become the
 * arguments of `quorate member run`.
 */
export function toQuorateArgs(args: readonly string[], name: InvokedName): readonly string[] {
  return name === "etcd" ? ["member", "run", ...args] : args;
}
