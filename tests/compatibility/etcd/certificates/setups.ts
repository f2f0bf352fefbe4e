import { generateKeyPairSync } from "node:crypto";
import { EXTENSIONS, makeCertificate, makeRevocations, type Made, type Wish } from "./make-certificate";

/** The name that clients must have, and by which servers are called. */
export const HOST = "m1.etcd";

export interface Setup {
  /** What the owner shows: its own certificate first. */
  readonly shown: readonly Made[];
  readonly trusted: readonly Made[];
  readonly acceptedAs: "both" | "client" | "server" | "neither";
  /** The rule that decides, if it is not one for chains. Not every place has such a rule. */
  readonly rule?: "name" | "revocation";
  /** Places that judge otherwise, on purpose. docs/reference/certificates.md tells why. */
  readonly except?: readonly string[];
}

const { ca, host, usages, onlyNames, onlyEncipherment, onlySignatures, netscapeServer, unknownCritical } =
  EXTENSIONS;

const authority = (issuer?: Made, wish: Wish = {}): Made =>
  makeCertificate({ extensions: [ca()], ...wish }, issuer);
const leaf = (issuer: Made | undefined, { extensions = [], ...wish }: Wish = {}): Made =>
  makeCertificate({ extensions: [host(HOST), ...extensions], ...wish }, issuer);

/** Trusted by all, and the issuer of the list of revoked certificates. */
export const ROOT = authority();
const middle = authority(ROOT);
/** Nobody trusts it, but one of its intermediate CAs. */
const parent = authority();
const issuing = authority(parent);
const sibling = authority(parent);
const below = authority(issuing);
const pinned = leaf(parent);
const selfSigned = leaf(undefined);
const twins = [authority(undefined, { name: "twin" }), authority(undefined, { name: "twin" })] as const;
const revokedLeaf = leaf(ROOT);
const revokedMiddle = authority(ROOT);
const revokedTrusted = authority(ROOT);
/** The root has revoked another certificate with this number. */
const sameNumber = authority(parent, { serial: revokedLeaf.serial });

export function revocations(...more: readonly Made[]): Buffer {
  return makeRevocations([revokedLeaf, revokedMiddle, revokedTrusted, ...more], ROOT);
}

/** Returns a valid chain: a certificate and its intermediate CA. */
export function newChain(): readonly [Made, Made] {
  const between = authority(ROOT);
  return [leaf(between), between];
}

function ofRoot(wish: Wish, acceptedAs: Setup["acceptedAs"]): Setup {
  return { shown: [leaf(ROOT, wish)], trusted: [ROOT], acceptedAs };
}

function through(between: Made, acceptedAs: Setup["acceptedAs"], wish?: Wish): Setup {
  return { shown: [leaf(between, wish), between], trusted: [ROOT], acceptedAs };
}

function trusting(trusted: Made, acceptedAs: Setup["acceptedAs"], wish?: Wish): Setup {
  return { shown: [leaf(trusted, wish)], trusted: [trusted], acceptedAs };
}

function named(name: string, acceptedAs: Setup["acceptedAs"]): Setup {
  return {
    shown: [makeCertificate({ extensions: [host(name)] }, ROOT)],
    trusted: [ROOT],
    acceptedAs,
    rule: "name",
  };
}

function tooLong(wish?: Wish): Setup {
  const limited = authority(ROOT, { extensions: [ca(0)] });
  const second = authority(limited);
  return { shown: [leaf(second, wish), second, limited], trusted: [ROOT], acceptedAs: "neither" };
}

/**
 * OpenSSL refuses such a certificate for its usage, and then tells no other fault. So the rows with it test
 * our own look at chains.
 */
const ODD: Wish = { extensions: [usages("any")] };
const rsa = (modulusLength: number): Wish => ({ keys: generateKeyPairSync("rsa", { modulusLength }) });
const RSA = rsa(2048);
const constrained = (domain: string): Made => authority(ROOT, { extensions: [ca(), onlyNames(domain)] });

/** Faults of a chain, for a regular certificate and for an odd one. */
function faults(wish: Wish): Record<string, Setup> {
  const { extensions = [] } = wish;
  const untrusted = (...shown: Made[]): Setup => ({ shown, trusted: [issuing], acceptedAs: "neither" });
  const expired: Wish = { days: [-2, -1] };
  return {
    "the sibling of a trusted intermediate CA": untrusted(leaf(sibling, wish), sibling, parent),
    "the parent of a trusted intermediate CA": untrusted(leaf(parent, wish), issuing, parent),
    "a stranger with the name of the trusted CA": {
      shown: [leaf({ ...sibling, name: ROOT.name }, wish)],
      trusted: [ROOT],
      acceptedAs: "neither",
    },
    "a missing intermediate CA": { shown: [leaf(middle, wish)], trusted: [ROOT], acceptedAs: "neither" },
    "an issuer that is no CA": through(leaf(ROOT), "neither", wish),
    "an issuer that may not sign certificates": through(
      authority(ROOT, { extensions: [ca(), onlySignatures] }),
      "neither",
      wish,
    ),
    "a chain that is longer than allowed": tooLong(wish),
    "a name that the CA may not sign": through(constrained("example"), "neither", wish),
    "an expired certificate": ofRoot({ ...wish, ...expired }, "neither"),
    "a certificate that is not valid yet": ofRoot({ ...wish, days: [1, 2] }, "neither"),
    "an expired intermediate CA": through(authority(ROOT, expired), "neither", wish),
    "an expired trusted intermediate CA": trusting(authority(parent, expired), "neither", wish),
    "an unknown critical extension": ofRoot({ extensions: [...extensions, unknownCritical] }, "neither"),
    "a signature with SHA-1": ofRoot({ ...wish, hash: "sha1" }, "neither"),
  };
}

export const SETUPS: Readonly<Record<string, Setup>> = {
  "a root CA": ofRoot({}, "both"),
  "an intermediate CA that is sent": through(middle, "both"),
  "a chain in the wrong order": { shown: [leaf(middle), ROOT, middle], trusted: [ROOT], acceptedAs: "both" },
  "a trusted intermediate CA": trusting(issuing, "both"),
  "a trusted intermediate CA and the whole chain": {
    shown: [leaf(issuing), issuing, parent],
    trusted: [issuing],
    acceptedAs: "both",
  },
  "a CA below a trusted intermediate CA": {
    shown: [leaf(below), below],
    trusted: [issuing],
    acceptedAs: "both",
  },
  "a certificate that is trusted itself": { shown: [pinned], trusted: [pinned], acceptedAs: "both" },
  "a trusted self-signed certificate": { shown: [selfSigned], trusted: [selfSigned], acceptedAs: "both" },
  "the second of two CAs with one name": {
    shown: [leaf(twins[1])],
    trusted: twins,
    acceptedAs: "both",
    except: ["broker connection"],
  },
  "a name that the CA may sign": through(constrained("etcd"), "both"),
  ...faults({}),
  ...Object.fromEntries(
    Object.entries(faults(ODD)).map(([name, setup]) => [`${name}, with any usage`, setup]),
  ),

  "the usage of a client": ofRoot({ extensions: [usages("client")] }, "client"),
  "the usage of a server": ofRoot({ extensions: [usages("server")] }, "server"),
  "any usage": { ...through(middle, "both", ODD), except: ["broker connection"] },
  "a key only for encipherment": ofRoot({ ...RSA, extensions: [onlyEncipherment] }, "both"),
  "the Netscape type of a server": ofRoot({ extensions: [netscapeServer] }, "both"),
  "a trusted intermediate CA only for servers": trusting(
    authority(parent, { extensions: [ca(), usages("server")] }),
    "server",
  ),

  "a short wildcard": named("*.etcd", "both"),
  "a name in capitals": named("M1.ETCD", "both"),
  "another name": named("m2.etcd", "neither"),
  "a wildcard for a part of a label": named("m*.etcd", "neither"),
  "a wildcard for another level": named("*.m1.etcd", "neither"),
  "a name with a comma": named(`x, DNS:${HOST}`, "neither"),
  "a host only in the common name": {
    shown: [makeCertificate({ name: HOST }, ROOT)],
    trusted: [ROOT],
    acceptedAs: "neither",
    rule: "name",
    except: ["--endpoints", "broker connection"],
  },

  "RSA with 2048 bits": ofRoot(RSA, "both"),
  "RSA with 1024 bits": ofRoot(rsa(1024), "both"),
  "P-384": ofRoot({ keys: generateKeyPairSync("ec", { namedCurve: "P-384" }) }, "both"),
  "P-521": ofRoot({ keys: generateKeyPairSync("ec", { namedCurve: "P-521" }) }, "both"),
  Ed25519: ofRoot({ keys: generateKeyPairSync("ed25519") }, "both"),

  "a revoked certificate": {
    shown: [revokedLeaf],
    trusted: [ROOT],
    acceptedAs: "neither",
    rule: "revocation",
  },
  "a revoked intermediate CA": { ...through(revokedMiddle, "neither"), rule: "revocation" },
  "a revoked trusted intermediate CA that is not sent": {
    ...trusting(revokedTrusted, "neither"),
    rule: "revocation",
    except: ["etcd"],
  },
  "a trusted CA with the number of a revoked certificate": trusting(sameNumber, "both"),
};

/** The contents of `--cert`, `--key` and `--cacert`. */
export interface FileTexts {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

export interface FileForm {
  readonly texts: FileTexts;
  /** The file that can't be used, and why. */
  readonly refused?: readonly [keyof FileTexts, string];
  /** Whether only we read it: Go doesn't. */
  readonly isOnlyOurs?: boolean;
}

export function textsOf({ shown, trusted }: Pick<Setup, "shown" | "trusted">): FileTexts {
  const pem = (all: readonly Made[]): string => all.map((each) => each.pem).join("");
  return {
    cert: pem(shown),
    key: String(shown[0]!.key.export({ type: "pkcs8", format: "pem" })),
    ca: pem(trusted),
  };
}

const own = leaf(middle);
const plain = textsOf({ shown: [own, middle], trusted: [ROOT] });
const form = (changes: Partial<FileTexts>, more: Omit<FileForm, "texts"> = {}): FileForm => ({
  texts: { ...plain, ...changes },
  ...more,
});
const inAll = (change: (text: string) => string): FileTexts => ({
  cert: change(plain.cert),
  key: change(plain.key),
  ca: change(plain.ca),
});
const encrypted = (type: "pkcs8" | "sec1"): string =>
  String(own.key.export({ type, format: "pem", cipher: "aes-128-cbc", passphrase: "secret" }));
const CURVE = "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n";

export const FILE_FORMS: Readonly<Record<string, FileForm>> = {
  "the line ends of Windows": form(inAll((text) => text.replaceAll("\n", "\r\n"))),
  "text around the blocks": form(inAll((text) => `Bag Attributes\n  name: é\n${text}the end`)),
  "no line end after the last block": form(inAll((text) => text.trimEnd())),
  "key and certificate in one file": form({ cert: plain.key + plain.cert, key: plain.cert + plain.key }),
  "a key after its curve": form({ key: CURVE + String(own.key.export({ type: "sec1", format: "pem" })) }),
  "a byte order mark": form(
    inAll((text) => `\ufeff${text}`),
    { isOnlyOurs: true },
  ),
  "a byte order mark only in the CA": form({ ca: `\ufeff${plain.ca}` }, { isOnlyOurs: true }),
  "an encrypted key": form({ key: encrypted("pkcs8") }, { refused: ["key", "the key is encrypted"] }),
  "an encrypted key in the old form": form(
    { key: encrypted("sec1") },
    { refused: ["key", "the key is encrypted"] },
  ),
  "a key of another type": form(
    { key: textsOf(ofRoot(RSA, "both")).key },
    { refused: ["cert", "does not belong"] },
  ),
  "a CA before the certificate": form(
    { cert: middle.pem + own.pem },
    { refused: ["cert", "does not belong"] },
  ),
  "an empty CA file": form({ ca: "" }, { refused: ["ca", "no certificate"] }),
};
