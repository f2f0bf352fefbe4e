import { X509Certificate } from "node:crypto";
import { appendFileSync, existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { replaceFile, readSmallFile } from "@quorate/files";
import { readRevocations, type CertificateRequest } from "@quorate/tls";
import { CommandError } from "../../terminal/command-error";
import { CertificateAuthority } from "./certificate-authority";

/** The owner of certificates: a member with its hosts, or a client, whose name is also its user name. */
export type CertificateOwner =
  | { readonly kind: "members"; readonly name: string; readonly hosts: readonly string[] }
  | { readonly kind: "clients"; readonly name: string };

/** Programs on the member's own machine connect to these. */
const LOCAL_HOSTS = ["localhost", "127.0.0.1", "::1"];
const WORLD_READABLE = 0o644;
/** The file that is written last. An owner's directory without it is incomplete. */
const LAST_WRITTEN_FILE = "ca.crt";

/** A certificate in the directory of its owner: `NAME.crt` and `NAME.key`. */
interface LeafCertificate {
  readonly name: "server" | "peer" | "client";
  readonly authority: CertificateAuthority;
  readonly request: Omit<CertificateRequest, "validUntil">;
}

/**
 * The files of `quorate certs`. Each owner has a directory with everything that it needs and nothing else.
 * Clients and members have different CAs: whoever has a certificate of the members' CA can act as a member.
 */
export class CertificateDirectory {
  readonly #clients: CertificateAuthority;
  readonly #members: CertificateAuthority;

  constructor(private readonly path: string) {
    this.#clients = new CertificateAuthority(join(path, "authorities", "ca"), "quorate clients");
    this.#members = new CertificateAuthority(join(path, "authorities", "peer-ca"), "quorate members");
  }

  /** All owners, with the hosts in their certificates. */
  get owners(): readonly CertificateOwner[] {
    return [
      ...this.#namesOf("members").map((name) => ({
        kind: "members" as const,
        name,
        hosts: hostsOf(this.#peerCertificateOf(name)),
      })),
      ...this.#namesOf("clients").map((name) => ({ kind: "clients" as const, name })),
    ];
  }

  get hasAuthorities(): boolean {
    return this.#clients.exists && this.#members.exists;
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
  createAuthorities(days: number): boolean {
    const missing = [this.#clients, this.#members].filter(({ exists }) => !exists);
    for (const authority of missing) authority.createOrRotate(days);
    if (missing.includes(this.#clients)) this.#writeRevoked([]);
    return missing.length > 0;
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
    const names = hostsOf(certificate);
    return owner.hosts.filter((host) =>
      isIP(host) > 0 ? certificate.checkIP(host) === undefined : !names.includes(host),
    );
  }

  /** Issues new keys and certificates for an owner, and replaces those that it has. */
  issue(owner: CertificateOwner, days: number): void {
    const directory = this.directoryOf(owner);
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    for (const { name, authority, request } of this.#leavesOf(owner)) {
      const { cert, key } = authority.issue(request, days);
      if (owner.kind === "clients") this.#recordClientSerial(owner.name, cert);
      // A running member reloads the key and the certificate only once they match.
      replaceFile(join(directory, `${name}.key`), key);
      replaceFile(join(directory, `${name}.crt`), cert, WORLD_READABLE);
    }
    this.#writeTrustFiles(owner);
  }

  /** Starts the rotation of both CAs. From now on, all owners trust the old and the new ones. */
  beginCaRotation(days: number): void {
    for (const authority of [this.#clients, this.#members]) authority.createOrRotate(days);
    this.#writeAllTrustFiles();
  }

  /**
   * Finishes the rotation: only the new CAs are trusted from now on.
   *
   * @throws {CommandError} No rotation has begun, or an owner still has a certificate of an old CA.
   */
  finishCaRotation(): void {
    if (!this.#clients.isRotating && !this.#members.isRotating)
      throw new CommandError("No CA is being replaced. Begin with quorate certs renew-ca.");
    for (const owner of this.owners)
      for (const { name, authority } of this.#leavesOf(owner)) {
        const path = join(this.directoryOf(owner), `${name}.crt`);
        if (authority.hasSigned(readSmallFile(path).toString())) continue;
        throw new CommandError(`${path} is signed by the old CA. Replace it first: quorate certs renew.`);
      }
    for (const authority of [this.#clients, this.#members]) authority.finishRotation();
    this.#writeAllTrustFiles();
  }

  /**
   * Revokes all certificates that were ever issued to a client. Its directory is removed, so that it isn't
   * renewed with the others.
   */
  revoke(client: string): void {
    const issued = readSmallFile(this.#issuedPath)
      .toString()
      .split("\n")
      .map((line) => line.split(" "))
      .flatMap(([serial = "", name]) => (name === client ? [serial] : []));
    const revoked = readRevocations(readSmallFile(this.#revokedPath)).serials;
    this.#writeRevoked([...new Set([...revoked, ...issued])]);
    rmSync(this.directoryOf({ kind: "clients", name: client }), { recursive: true });
    this.#writeAllTrustFiles();
  }

  #namesOf(kind: CertificateOwner["kind"]): string[] {
    const directory = join(this.path, kind);
    if (!existsSync(directory)) return [];
    return readdirSync(directory)
      .filter((name) => this.has({ kind, name }))
      .sort();
  }

  #peerCertificateOf(member: string): X509Certificate {
    return new X509Certificate(readSmallFile(join(this.path, "members", member, "peer.crt")));
  }

  #leavesOf(owner: CertificateOwner): readonly LeafCertificate[] {
    const commonName = owner.name;
    if (owner.kind === "clients")
      return [
        { name: "client", authority: this.#clients, request: { commonName, hosts: [], uses: "client" } },
      ];
    const { hosts } = owner;
    return [
      {
        name: "server",
        authority: this.#clients,
        request: { commonName, hosts: [...hosts, ...LOCAL_HOSTS], uses: "server" },
      },
      { name: "peer", authority: this.#members, request: { commonName, hosts, uses: "both" } },
    ];
  }

  /** Gives an owner the CAs to trust and, for a member, the list of revoked certificates. */
  #writeTrustFiles(owner: CertificateOwner): void {
    const directory = this.directoryOf(owner);
    if (owner.kind === "members") {
      replaceFile(join(directory, "peer-ca.crt"), this.#members.trusted, WORLD_READABLE);
      replaceFile(
        join(directory, "revoked.crl"),
        readSmallFile(this.#revokedPath).toString(),
        WORLD_READABLE,
      );
    }
    replaceFile(join(directory, LAST_WRITTEN_FILE), this.#clients.trusted, WORLD_READABLE);
  }

  #writeAllTrustFiles(): void {
    for (const owner of this.owners) this.#writeTrustFiles(owner);
  }

  get #issuedPath(): string {
    return join(this.path, "authorities", "issued");
  }

  get #revokedPath(): string {
    return join(this.path, "authorities", "revoked.crl");
  }

  #recordClientSerial(name: string, cert: string): void {
    appendFileSync(this.#issuedPath, `${new X509Certificate(cert).serialNumber} ${name}\n`, { mode: 0o600 });
  }

  #writeRevoked(serials: readonly string[]): void {
    replaceFile(this.#revokedPath, this.#clients.revoke(serials), WORLD_READABLE);
  }
}

function hostsOf({ subjectAltName = "" }: X509Certificate): string[] {
  return subjectAltName.split(", ").map((name) => name.replace(/^(?:DNS|IP Address):/, ""));
}
