/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { createPrivateKey, randomUUID, X509Certificate } from "node:crypto";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "@quorate/base";
import { replaceFile, readSmallFile } from "@quorate/files";
import { TlsFilesError } from "./certificate-files";
import { selfSignedCertificate, type SelfSignedRequest } from "./issue-certificate";

/**
 * Returns the paths of a self-signed certificate and its key: `cert.pem` and `key.pem` in `directory`. As in
 * etcd, the files are kept across restarts. The files are regenerated if they are missing, unusable or
 * expired.
 *
 * @throws {TlsFilesError} The files can't be read or written.
 */
export function selfSignedFiles(
  directory: string,
  request: SelfSignedRequest,
): { readonly cert: string; readonly key: string } {
  const files = certificatePaths(directory);
  try {
    if (!isUsable(files)) {
      const { cert, key } = selfSignedCertificate(request);
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      writeAtomically(files.key, key);
      writeAtomically(files.cert, cert);
    }
    return files;
  } catch (error) {
    throw new TlsFilesError(`Cannot keep a certificate in ${directory}: ${messageOf(error)}`, {
      cause: error,
    });
  }
}

/** True if {@link selfSignedFiles} would use the files in `directory` as they are, and so write nothing. */
export function hasSelfSignedFiles(directory: string): boolean {
  try {
    return isUsable(certificatePaths(directory));
  } catch {
    return false; // the files can't be read
  }
}

/**
 * Replaces a file atomically. Several gateways may share the directory and start at the same time, so each
 * uses its own temporary file.
 */
function writeAtomically(path: string, text: string): void {
  const temporaryPath = `${path}.${randomUUID()}`;
  try {
    replaceFile(path, text, 0o600, temporaryPath);
  } finally {
    rmSync(temporaryPath, { force: true });
  }
}

function certificatePaths(directory: string): { readonly cert: string; readonly key: string } {
  return { cert: join(directory, "cert.pem"), key: join(directory, "key.pem") };
}

function isUsable(files: { readonly cert: string; readonly key: string }): boolean {
  const cert = readIfExists(files.cert);
  const key = readIfExists(files.key);
  if (cert === undefined || key === undefined) return false;
  try {
    const certificate = new X509Certificate(cert);
    return (
      certificate.checkPrivateKey(createPrivateKey(key)) && certificate.validToDate.getTime() > Date.now()
    );
  } catch {
    return false; // a process died while writing the files
  }
}

function readIfExists(path: string): Buffer | undefined {
  try {
    return readSmallFile(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}
