import { writeFileSync } from "node:fs";
import { basename } from "node:path";

export type EtcdTool = "etcdctl" | "etcdutl";
export type InvokedName = "etcd" | EtcdTool | "quorate";

const SYMLINK_NAMES: readonly InvokedName[] = ["etcd", "etcdctl", "etcdutl"];

/**
 * Returns the name under which this program was started: that of one of etcd's programs if it was a link of
 * that name, and otherwise "quorate".
 */
export function invokedName(): InvokedName {
  return SYMLINK_NAMES.find((name) => name === basename(process.argv[1] ?? "", ".js")) ?? "quorate";
}

/**
 * Sets the process name, so that `ps -C` and `pgrep` find this process, which Node names MainThread.
 * `process.title` would also overwrite the arguments.
 */
export function nameProcess(): void {
  try {
    writeFileSync("/proc/self/comm", invokedName());
  } catch {
    // Only Linux has this file.
  }
}

/** Turns etcd's arguments into those of `quorate`. */
export function toQuorateArgs(args: readonly string[], name: InvokedName): readonly string[] {
  return name === "etcd" ? ["member", "run", ...args] : args;
}
