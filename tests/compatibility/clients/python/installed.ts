import { spawnSync } from "node:child_process";

/** Debian's packages need the system's Python, even if another one is first on the PATH. */
export const PYTHON = "/usr/bin/python3";

export function hasPythonModule(module: string): boolean {
  return spawnSync(PYTHON, ["-c", `import ${module}`], { stdio: "ignore" }).status === 0;
}
