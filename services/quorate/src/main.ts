import { enableCompileCache } from "node:module";
import { join } from "node:path";
import { invokedName, nameProcess } from "./invoked-name";
import { chooseStart } from "./choose-start";
import { runService } from "./run-service";
import { limitYoungGeneration } from "./young-generation";

// The build makes a separate bundle from each `*.part.ts` file, with everything that the file imports. A
// process loads one such bundle completely at startup, so that it needs no installed file later. Each bundle
// has its own copy of every class, so pass only plain values to a bundle.

async function main(): Promise<void> {
  nameProcess();
  const startMode = chooseStart(process.argv.slice(2), invokedName());
  if (startMode.kind === "service") return runService(startMode.service, startMode.flags);
  if (startMode.kind === "member") {
    // Keep "etcd" as the program name, because audit tools look for a command line that begins with it.
    limitYoungGeneration(invokedName() === "etcd" ? "etcd" : process.argv0);
    return (await import("./member.part.js")).startMember(startMode.flags);
  }
  cacheCompiledCode();
  if (startMode.kind === "etcdctl") return (await import("./etcdctl-commands.part.js")).runCommandLine();
  const commands = await import("./all-commands.part.js");
  if (startMode.kind === "etcd-version") console.log(commands.etcdVersionText());
  else if (startMode.kind === "etcd-tool") commands.runEtcdTool(startMode.name);
  else commands.runCommandLine();
}

/**
 * Enables Node's compile cache in the user's cache directory. Node's default location is in /tmp, where
 * another user could plant code. If the home directory isn't writable, commands still work, but start more
 * slowly.
 */
function cacheCompiledCode(): void {
  const { XDG_CACHE_HOME, HOME } = process.env;
  const cacheDirectory = XDG_CACHE_HOME || (HOME && join(HOME, ".cache"));
  if (cacheDirectory) enableCompileCache(join(cacheDirectory, "quorate/compiled"));
}

void main();
