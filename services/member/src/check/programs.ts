import { existsSync, readFileSync } from "node:fs";
import { messageOf } from "@quorate/base";
import { failure, ok, warning, type Finding } from "@quorate/options";
import { loadEngine, processorLevel } from "@quorate/raft-node";
import { findNatsServer } from "@quorate/programs";
import { brokerVersion } from "../broker/broker-version";
import { isOlder, oldProgramAdvice } from "./versions";

/* eslint-disable quorate/no-blocking-calls -- runs only in a command */

/** The oldest version that package.json allows. */
const NODE_VERSION_MIN = "26";

/** Checks the nats-server that a member would start. */
export function checkBrokerProgram(path = findNatsServer()): Finding {
  if (path === undefined)
    return failure("nats-server", {
      text: "it is not installed, and this member starts one",
      remedy: "Install it, or give the addresses of running brokers with --nats-url.",
    });
  try {
    const version = brokerVersion(path);
    const advice = oldProgramAdvice("nats-server", version);
    if (advice === undefined) return ok("nats-server", `${version} (${path})`);
    return warning("nats-server", { ...advice, text: `${advice.text} (${path})` });
  } catch (error) {
    return failure("nats-server", {
      text: `${path} does not run: ${messageOf(error)}`,
      remedy: "Install it again.",
    });
  }
}

export function checkNode(version = process.versions.node): Finding {
  if (isOlder(version, NODE_VERSION_MIN))
    return failure("node", {
      text: `${version} is older than ${NODE_VERSION_MIN}`,
      remedy: "Install a newer one.",
    });
  const advice = oldProgramAdvice("node", version);
  return advice === undefined ? ok("node", version) : warning("node", advice);
}

/** Checks that one of the storage engine's builds runs on the processor. */
export function checkProcessor(level = processorLevel()): Finding {
  if (level === undefined) return ok("processor", process.arch);
  if (level !== "older") return ok("processor", level === "avx2" ? "x64 with AVX2" : "x86-64-v2");
  return failure("processor", {
    text: "it is older than x86-64-v2, which the storage engine needs",
    remedy: "Use another machine, or let the hypervisor pass on the CPU's features.",
  });
}

/** Checks that the native storage engine can be loaded. It needs newer system libraries than Node does. */
export function checkEngine(load: () => unknown = loadEngine): Finding {
  try {
    load();
    return ok("storage engine", "it loads");
  } catch (error) {
    return { subject: "storage engine", state: "error", text: messageOf(error) };
  }
}

/**
 * The minimum limit of open files. It covers the files of two RocksDB databases, and one connection for each
 * client.
 */
const OPEN_FILES_MIN = 4096;

/**
 * Checks how many files and connections a process may open.
 *
 * @param path Linux's list of limits.
 */
export function checkOpenFiles(path = "/proc/self/limits"): Finding {
  const limit = existsSync(path)
    ? /^Max open files\s+(\S+)/m.exec(readFileSync(path, "utf8"))?.[1]
    : undefined;
  if (limit === undefined) return ok("open files", "the limit is not known");
  if (limit === "unlimited" || Number(limit) >= OPEN_FILES_MIN) return ok("open files", limit);
  return warning("open files", {
    text: `only ${limit} files and connections may be open, and each client needs one`,
    remedy: `Raise the limit: ulimit -n ${16 * OPEN_FILES_MIN}, or LimitNOFILE= in the systemd unit.`,
  });
}
