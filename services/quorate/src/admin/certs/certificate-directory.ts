import { X509Certificate } from "node:crypto";
import { appendFileSync, existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { replaceFile, readSmallFile } from "@quorate/files";
import { readRevocations, type CertificateRequest } from "@quorate/tls";
import { CommandError } from "../../terminal/command-error";
import { CertificateAuthority } from "./certificate-authority";

/**
 * Whom a certificate is issued to: a member with its host names, or a client. A client's name is also its
 * etcd user name.
 */
export type CertificateOwner =
  | { readonly kind: "members"; readonly name: string; readonly hosts: readonly string[] }
  | { readonly kind: "clients"; readonly name: string };

/**
 * The hosts that are added to every server certificate, for programs that connect from the member's own
 * machine.
 */
const LOCAL_HOSTS = ["localhost", "127.0.0.1", "::1"];
const WORLD_READABLE = 0o644;
/**
 * The file that is written last into a member's or client's certificate directory. A directory without this
 * file is incomplete.
 */
const LAST_WRITTEN_FILE = "ca.crt";

/** A certificate of a member or client, stored as `NAME.crt` and `NAME.key` in that owner's directory. */
interface LeafCertificate {
  readonly name: "server" | "peer" | "client";
  readonly authority: CertificateAuthority;
  /** The contents of the certificate: its common name, hosts and allowed uses. */
  readonly request: Omit<CertificateRequest, "validUntil">;
}

/**
 * Manages the files of `quorate certs`. Each member and each client has a directory with exactly the files
 * that it needs. Clients and members have different CAs, because anyone with a certificate from the members'
 * CA can act as a member.
 */
export class CertificateDirectory {
  readonly #clientCa: CertificateAuthority;
  readonly #peerCa: CertificateAuthority;

  constructor(private readonly path: string) {
    this.#clientCa = new CertificateAuthority(join(path, "authorities", "ca"), "quorate clients");
    this.#peerCa = new CertificateAuthority(join(path, "authorities", "peer-ca"), "quorate members");
  }

  /**
   * All members and clients that have certificates. Each member comes with the hosts that its certificate
   * names.
   */
  get owners(): readonly CertificateOwner[] {
    return [
      ...this.#listOwnerNames("members").map((name) => ({
        kind: "members" as const,
        name,
        hosts: hostsOf(this.#peerCertificateOf(name)),
      })),
      ...this.#listOwnerNames("clients").map((name) => ({ kind: "clients" as const, name })),
    ];
  }

  get hasAuthorities(): boolean {
    return this.#clientCa.exists && this.#peerCa.exists;
  }

  /**
   * Checks that the CAs exist.
   *
   * @throws {CommandError} There is no CA yet.
   */
  ensureExists(): void {
    if (this.hasAuthorities) return;
    throw new CommandError(
      `${this.path} has no CA. Make one with quorate certs create. For a cluster from quorate init, give --dir cluster/admin/certs.`,
    );
  }

  /**
   * Creates the CAs, unless they exist.
   *
   * @returns Whether any was created.
   */
  createAuthorities(validityDays: number): boolean {
    const missingAuthorities = [this.#clientCa, this.#peerCa].filter(({ exists }) => !exists);
    for (const authority of missingAuthorities) authority.createOrRotate(validityDays);
    if (missingAuthorities.includes(this.#clientCa)) this.#writeCrl([]);
    return missingAuthorities.length > 0;
  }

  directoryOf({ kind, name }: Pick<CertificateOwner, "kind" | "name">): string {
    return join(this.path, kind, name);
  }

  has(owner: Pick<CertificateOwner, "kind" | "name">): boolean {
    return existsSync(join(this.directoryOf(owner), LAST_WRITTEN_FILE));
  }

  /** The hosts that the existing certificate of a member lacks. */
  missingHosts(owner: CertificateOwner): string[] {
    if (owner.kind === "clients" || !this.has(owner)) return [];
    const certificate = this.#peerCertificateOf(owner.name);
    const certifiedHosts = hostsOf(certificate);
    return owner.hosts.filter((host) =>
      isIP(host) > 0 ? certificate.checkIP(host) === undefined : !certifiedHosts.includes(host),
    );
  }

  /** Issues new keys and certificates for a member or client, and replaces any existing ones. */
  issue(owner: CertificateOwner, validityDays: number): void {
    const directory = this.directoryOf(owner);
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    for (const { name, authority, request } of this.#leafCertificatesFor(owner)) {
      const { cert, key } = authority.issue(request, validityDays);
      if (owner.kind === "clients") this.#recordClientSerial(owner.name, cert);
      // Two separate writes are safe: a running member reloads the key and the certificate only once they
      // match.
      replaceFile(join(directory, `${name}.key`), key);
      replaceFile(join(directory, `${name}.crt`), cert, WORLD_READABLE);
    }
    this.#writeTrustFiles(owner);
  }

  /**
   * Starts the rotation of both CAs. From now on, all members and clients trust both the old and the new CAs.
   */
  beginCaRotation(validityDays: number): void {
    for (const authority of [this.#clientCa, this.#peerCa]) authority.createOrRotate(validityDays);
    this.#writeAllTrustFiles();
  }

  /**
   * Finishes the rotation: only the new CAs are trusted from now on.
   *
   * @throws {CommandError} No rotation has begun, or an owner still has a certificate of an old CA.
   */
  finishCaRotation(): void {
    if (!this.#clientCa.isRotating && !this.#peerCa.isRotating)
      throw new CommandError("No CA is being replaced. Begin with quorate certs renew-ca.");
    for (const owner of this.owners)
      for (const { name, authority } of this.#leafCertificatesFor(owner)) {
        const path = join(this.directoryOf(owner), `${name}.crt`);
        if (authority.hasSigned(readSmallFile(path).toString())) continue;
        throw new CommandError(`${path} is signed by the old CA. Replace it first: quorate certs renew.`);
      }
    for (const authority of [this.#clientCa, this.#peerCa]) authority.finishRotation();
    this.#writeAllTrustFiles();
  }

  /**
   * Revokes all certificates that were ever issued to a client. The client's directory is removed, so that
   * `quorate certs renew` doesn't issue the client a new certificate.
   */
  revoke(clientName: string): void {
    const issuedSerials = readSmallFile(this.#issuedSerialsPath)
      .toString()
      .split("\n")
      .map((line) => line.split(" "))
      .flatMap(([serial = "", name]) => (name === clientName ? [serial] : []));
    const revokedSerials = readRevocations(readSmallFile(this.#crlPath)).serials;
    this.#writeCrl([...new Set([...revokedSerials, ...issuedSerials])]);
    rmSync(this.directoryOf({ kind: "clients", name: clientName }), { recursive: true });
    this.#writeAllTrustFiles();
  }

  #listOwnerNames(kind: CertificateOwner["kind"]): string[] {
    const directory = join(this.path, kind);
    if (!existsSync(directory)) return [];
    return readdirSync(directory)
      .filter((name) => this.has({ kind, name }))
      .sort();
  }

  #peerCertificateOf(member: string): X509Certificate {
    return new X509Certificate(readSmallFile(join(this.path, "members", member, "peer.crt")));
  }

  #leafCertificatesFor(owner: CertificateOwner): readonly LeafCertificate[] {
    const commonName = owner.name;
    if (owner.kind === "clients")
      return [
        { name: "client", authority: this.#clientCa, request: { commonName, hosts: [], uses: "client" } },
      ];
    const { hosts } = owner;
    return [
      {
        name: "server",
        authority: this.#clientCa,
        request: { commonName, hosts: [...hosts, ...LOCAL_HOSTS], uses: "server" },
      },
      { name: "peer", authority: this.#peerCa, request: { commonName, hosts, uses: "both" } },
    ];
  }

  /**
   * Writes the trusted CA certificates into a member's or client's directory. A member also gets the
   * revocation list.
   */
  #writeTrustFiles(owner: CertificateOwner): void {
    const directory = this.directoryOf(owner);
    if (owner.kind === "members") {
      replaceFile(join(directory, "peer-ca.crt"), this.#peerCa.trusted, WORLD_READABLE);
      replaceFile(join(directory, "revoked.crl"), readSmallFile(this.#crlPath).toString(), WORLD_READABLE);
    }
    replaceFile(join(directory, LAST_WRITTEN_FILE), this.#clientCa.trusted, WORLD_READABLE);
  }

  #writeAllTrustFiles(): void {
    for (const owner of this.owners) this.#writeTrustFiles(owner);
  }

  get #issuedSerialsPath(): string {
    return join(this.path, "authorities", "issued");
  }

  get #crlPath(): string {
    return join(this.path, "authorities", "revoked.crl");
  }

  #recordClientSerial(name: string, cert: string): void {
    appendFileSync(this.#issuedSerialsPath, `${new X509Certificate(cert).serialNumber} ${name}\n`, {
      mode: 0o600,
    });
  }

  #writeCrl(serials: readonly string[]): void {
    replaceFile(this.#crlPath, this.#clientCa.revoke(serials), WORLD_READABLE);
  }
}

function hostsOf({ subjectAltName = "" }: X509Certificate): string[] {
  return subjectAltName.split(", ").map((name) => name.replace(/^(?:DNS|IP Address):/, ""));
}
