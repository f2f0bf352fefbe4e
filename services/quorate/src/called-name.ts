import { writeFileSync } from "node:fs";
import { basename } from "node:path";

export type EtcdTool = "etcdctl" | "etcdutl";
export type CalledName = "etcd" | EtcdTool | "quorate";

const LINKS: readonly CalledName[] = ["etcd", "etcdctl", "etcdutl"];

/** Returns the name of one of etcd's programs if this one was started through a link of that name. */
export function calledName(): CalledName {
  return LINKS.find((name) => name === basename(process.argv[1] ?? "", ".js")) ?? "quorate";
}

/** Lets `ps -C` and `pgrep` find this process, which Node calls MainThread. `process.title` would also overwrite the arguments. */
export function nameProcess(): void {
  try {
    writeFileSync("/proc/self/comm", calledName());
  } catch {
    // Only Linux has this file.
  }
}

/** Turns etcd's arguments into those of `quorate`. */
export function quorateWords(given: readonly string[], name: CalledName): readonly string[] {
  return name === "etcd" ? ["member", "run", ...given] : given;
}
