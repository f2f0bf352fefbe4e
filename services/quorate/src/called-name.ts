import { basename } from "node:path";

export type EtcdTool = "etcdctl" | "etcdutl";
export type CalledName = "etcd" | EtcdTool | "quorate";

const LINKS: readonly CalledName[] = ["etcd", "etcdctl", "etcdutl"];

/** Returns the name of one of etcd's programs if this one was started through a link of that name. */
export function calledName(): CalledName {
  return LINKS.find((name) => name === basename(process.argv[1] ?? "")) ?? "quorate";
}

/** Turns etcd's arguments into those of `quorate`. */
export function quorateWords(given: readonly string[], name: CalledName): readonly string[] {
  return name === "etcd" ? ["member", "run", ...given] : given;
}
