import type { GrpcAddress } from "@quorate/grpc";
import { usageError } from "../terminal/command-error";

const HOST_AND_PORT = /^(?:(https?):\/\/)?(\[[\da-fA-F:.%\w]+\]|[^\s:/@[\]]+):(\d{1,5})\/?$/;
const SOCKET = /^unix(s?):(?:\/\/)?(.+)$/;

/**
 * Reads `--endpoints`: HOST:PORT, or a URL with http, https, unix or unixs.
 *
 * @param usesTls Whether addresses that don't say it use TLS.
 * @throws {CommandError}
 */
export function parseEndpoints(list: string, usesTls: boolean): GrpcAddress[] {
  return list.split(",").map((part) => parseEndpoint(part.trim(), usesTls));
}

function parseEndpoint(text: string, usesTls: boolean): GrpcAddress {
  const [, secure, path] = SOCKET.exec(text) ?? [];
  if (path !== undefined) return { text, isTls: secure === "s" || usesTls, target: { path } };
  const [, scheme, host, port] = HOST_AND_PORT.exec(text) ?? [];
  if (host === undefined || !(Number(port) > 0 && Number(port) < 65_536)) {
    throw usageError(`--endpoints "${text}" is not an address such as 127.0.0.1:2379 or https://HOST:2379.`);
  }
  const isTls = scheme === undefined ? usesTls : scheme === "https";
  return { text, isTls, target: { host: host.replace(/^\[|\]$/g, ""), port: Number(port) } };
}
