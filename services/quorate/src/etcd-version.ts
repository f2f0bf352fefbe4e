import { ETCD_COMPATIBLE_VERSION } from "@quorate/kv-gateway";
import { QUORATE_BUILD } from "@quorate/telemetry";

/** Returns the lines of `etcd --version`, which other tools parse. */
export function etcdVersionText(): string {
  return [
    `etcd Version: ${ETCD_COMPATIBLE_VERSION}`,
    `Git SHA: Not provided (Quorate ${QUORATE_BUILD})`,
    `Go Version: none (Node.js ${process.version})`,
    `Go OS/Arch: ${process.platform}/${process.arch === "x64" ? "amd64" : process.arch}`,
  ].join("\n");
}

/** Returns the lines of `etcdctl version` or `etcdutl version`. */
export function toolVersionText(name: string): string {
  return `${name} version: ${ETCD_COMPATIBLE_VERSION}\nAPI version: ${ETCD_COMPATIBLE_VERSION.replace(/\.\d+$/, "")}`;
}
