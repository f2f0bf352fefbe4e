import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { findProgram } from "../../harness/etcd-server";
import { repositoryRoot } from "../../harness/repository";
import { whereEtcdIsInstalled } from "./etcd-installed";

whereEtcdIsInstalled("etcd's flags", () => {
  it("are all in the table of flags, whatever version is installed", () => {
    const help = execFileSync(findProgram("etcd")!, ["--help"], {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
    });
    const flags = [...help.matchAll(/^ {2}--([a-z][a-z0-9-]+)/gm)].map(([, name = ""]) => name);
    expect(flags.length).toBeGreaterThan(70);
    const page = readFileSync(join(repositoryRoot, "docs/reference/etcd-flags.md"), "utf8");
    const listed = new Set([...page.matchAll(/^\| `--([a-z0-9-]+)`/gm)].map(([, name]) => name));
    expect(flags.filter((name) => !listed.has(name.replace(/^experimental-/, "")))).toEqual([]);
  });
});
