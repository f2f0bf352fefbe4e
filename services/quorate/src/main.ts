import { enableCompileCache } from "node:module";
import { join } from "node:path";
import { invokedName, nameProcess } from "./invoked-name";
import { chooseStart } from "./choose-start";
import { runService } from "./run-service";
import { limitYoungGeneration } from "./young-generation";

// The build makes a separate bundle from each `*.part.ts`, with everything that the file imports. A process
// loads one part completely at its start, so it needs no installed file later. Each part has its own copy of
// every class: pass only plain values to a part.

async function main(): Promise<void> {
  nameProcess();
  const start = chooseStart(process.argv.slice(2), invokedName());
  if (start.kind === "service") return runService(start.service, start.flags);
  if (start.kind === "member") {
    // Audit tools look for a command line that begins with etcd.
    limitYoungGeneration(invokedName() === "etcd" ? "etcd" : process.argv0);
    return (await import("./member.part.js")).startMember(start.flags);
  }
  cacheCompiledCode();
  if (start.kind === "etcdctl") return (await import("./etcdctl-commands.part.js")).runCommandLine();
  const commands = await import("./all-commands.part.js");
  if (start.kind === "etcd-version") console.log(commands.etcdVersionText());
  else if (start.kind === "etcd-tool") commands.runEtcdTool(start.name);
  else commands.runCommandLine();
}

/**
 * Enables Node's compile cache in the user's cache directory. Node's default is in /tmp, where another user
 * could plant code. Without a writable home, commands are only slower.
 */
function cacheCompiledCode(): void {
  const { XDG_CACHE_HOME, HOME } = process.env;
  const caches = XDG_CACHE_HOME || (HOME && join(HOME, ".cache"));
  if (caches) enableCompileCache(join(caches, "quorate/compiled"));
}

void main();
