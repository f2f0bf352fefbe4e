import { basename } from "node:path";

export type CalledName = "etcd" | "quorate";

/** Returns `etcd` if the program was started through a link of that name. */
export function calledName(): CalledName {
  return basename(process.argv[1] ?? "") === "etcd" ? "etcd" : "quorate";
}

/** Turns etcd's arguments into those of `quorate`. */
export function quorateWords(given: readonly string[], name: CalledName): readonly string[] {
  return name === "etcd" ? ["member", "run", ...given] : given;
}
