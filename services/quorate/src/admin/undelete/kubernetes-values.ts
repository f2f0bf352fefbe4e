/** Reads the few fields of a stored Kubernetes object that an undo needs. An API server stores protobuf, JSON or CBOR, and may encrypt each. */
import { binaryString, textOf } from "@quorate/base";
import type { KeyValue } from "@quorate/client";
import { Reader } from "protobufjs/minimal";

export interface OwnerReference {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
  /** Only the claim of a volume has one. Other owners are in their dependant's namespace, or in none. */
  readonly namespace?: string;
}

export interface ObjectMeta {
  /** Empty if it has none. */
  readonly uid: string;
  readonly owners: readonly OwnerReference[];
  /** Kubernetes marks a namespace, a pod, or an object with finalizers before it deletes the key. */
  readonly isBeingDeleted: boolean;
}

const PROTOBUF = "k8s\0";
const CBOR = "\xd9\xd9\xf7";
/** The provider and the name of the key follow, as in `k8s:enc:aescbc:v1:key1:`. */
const ENCRYPTED = "k8s:enc:";
/** The name of the field, as a byte string or a text of 17 bytes. */
const CBOR_DELETION = /[\x51\x71]deletionTimestamp/;
const [VARINT, LENGTH_DELIMITED] = [0, 2];
/** Field numbers, from the `generated.proto` files of Kubernetes. */
const FIELD = {
  envelope: { object: 2 },
  object: { metadata: 1, spec: 2 },
  metadata: { uid: 5, deletionTimestamp: 9, ownerReferences: 13 },
  owner: { kind: 1, name: 3, uid: 4, apiVersion: 5 },
  service: { ports: 1, clusterIP: 3, healthCheckNodePort: 12, clusterIPs: 18 },
  port: { nodePort: 5 },
  volume: { claimRef: 4, reclaimPolicy: 5 },
  claimRef: { namespace: 2, name: 3, uid: 4 },
};

interface JsonObject {
  readonly apiVersion?: unknown;
  readonly kind?: unknown;
  readonly metadata?: {
    uid?: unknown;
    deletionTimestamp?: unknown;
    ownerReferences?: Partial<OwnerReference>[];
  };
  readonly spec?: {
    claimRef?: { namespace?: string; name?: string; uid?: string };
    persistentVolumeReclaimPolicy?: string;
    clusterIP?: string;
    clusterIPs?: string[];
    healthCheckNodePort?: number;
    ports?: { nodePort?: number }[];
  };
}

/** A plan asks for each value several times. */
const METAS = new WeakMap<Uint8Array, ObjectMeta | undefined>();

/** `undefined` if the value is encrypted, is CBOR, or is no object. */
export function metaOf(value: Uint8Array): ObjectMeta | undefined {
  if (!METAS.has(value)) METAS.set(value, decodedMeta(value));
  return METAS.get(value);
}

function decodedMeta(value: Uint8Array): ObjectMeta | undefined {
  return decoded(value, {
    protobuf: (object) => {
      const metadata = bytesOf(object, FIELD.object.metadata);
      const owners = fieldsOf(metadata, FIELD.metadata.ownerReferences).map((owner) => {
        const text = (name: keyof typeof FIELD.owner): string =>
          textOf(bytesOf(owner as Uint8Array, FIELD.owner[name]));
        return { apiVersion: text("apiVersion"), kind: text("kind"), name: text("name"), uid: text("uid") };
      });
      const isBeingDeleted = bytesOf(metadata, FIELD.metadata.deletionTimestamp).length > 0;
      return { uid: textOf(bytesOf(metadata, FIELD.metadata.uid)), owners, isBeingDeleted };
    },
    json: ({ metadata: { uid, ownerReferences, deletionTimestamp } = {} }) => ({
      uid: typeof uid === "string" ? uid : "",
      owners: (ownerReferences ?? []).map(({ apiVersion = "", kind = "", name = "", uid: of = "" }) => ({
        ...{ apiVersion: String(apiVersion), kind: String(kind), name: String(name), uid: String(of) },
      })),
      isBeingDeleted: typeof deletionTimestamp === "string",
    }),
  });
}

/** Kubernetes would delete such a value again. False if that can't be read. */
export function isBeingDeleted(value: Uint8Array): boolean {
  if (startsWith(value, CBOR)) return CBOR_DELETION.test(binaryString(value));
  return metaOf(value)?.isBeingDeleted === true;
}

/** The claim to which a volume is bound, and whether the volume is deleted with it. `undefined` if it has none, or can't be read. */
export function claimOfVolume(
  value: Uint8Array,
): (OwnerReference & { readonly deletesVolume: boolean }) | undefined {
  const found = decoded(value, {
    protobuf: (object) => {
      const spec = bytesOf(object, FIELD.object.spec);
      const text = (field: keyof typeof FIELD.claimRef): string =>
        textOf(bytesOf(bytesOf(spec, FIELD.volume.claimRef), FIELD.claimRef[field]));
      const policy = textOf(bytesOf(spec, FIELD.volume.reclaimPolicy));
      return { namespace: text("namespace"), name: text("name"), uid: text("uid"), policy };
    },
    json: ({
      spec: {
        claimRef: { namespace = "", name = "", uid = "" } = {},
        persistentVolumeReclaimPolicy = "",
      } = {},
    }) => ({
      ...{ namespace, name, uid, policy: persistentVolumeReclaimPolicy },
    }),
  });
  if (!found?.uid) return undefined;
  const { policy, ...claim } = found;
  return { ...claim, apiVersion: "v1", kind: "PersistentVolumeClaim", deletesVolume: policy !== "Retain" };
}

/** What only one Service may have, such as `cluster IP 10.0.0.7` and `node port 30080`. */
export function addressesOfService(value: Uint8Array): string[] | undefined {
  const named = (ips: readonly string[], ports: readonly unknown[]): string[] => [
    ...new Set([
      ...ips.filter((ip) => ip !== "" && ip !== "None").map((ip) => `cluster IP ${ip}`),
      ...ports.filter(Boolean).map((port) => `node port ${Number(port)}`),
    ]),
  ];
  return decoded(value, {
    protobuf: (object) => {
      const [spec, { service }] = [bytesOf(object, FIELD.object.spec), FIELD];
      const ips = [...fieldsOf(spec, service.clusterIP), ...fieldsOf(spec, service.clusterIPs)];
      const ports = fieldsOf(spec, service.ports).flatMap((port) =>
        fieldsOf(port as Uint8Array, FIELD.port.nodePort),
      );
      return named(
        ips.map((ip) => textOf(ip as Uint8Array)),
        [...ports, ...fieldsOf(spec, service.healthCheckNodePort)],
      );
    },
    json: ({ spec: { clusterIP = "", clusterIPs = [], healthCheckNodePort, ports = [] } = {} }) =>
      named([clusterIP, ...clusterIPs], [...ports.map(({ nodePort }) => nodePort), healthCheckNodePort]),
  });
}

export function isEncrypted({ value }: Pick<KeyValue, "value">): boolean {
  return startsWith(value, ENCRYPTED);
}

/** Names the provider and the key of an encrypted value, as in `aescbc:v1:key1`. */
export function encryptionKeyOf(value: Uint8Array): string | undefined {
  return /^k8s:enc:([^:]+:[^:]+:[^:]+):/.exec(binaryString(value.subarray(0, 512)))?.[1];
}

/**
 * True for a value in a format of the API server.
 *
 * @param isLikely The key suggests an API server, so JSON needs only `metadata`.
 */
export function isOfApiServer(value: Uint8Array, isLikely: boolean): boolean {
  if (startsWith(value, PROTOBUF) || startsWith(value, ENCRYPTED)) return true;
  const isObject = ({ apiVersion, kind, metadata }: JsonObject): boolean =>
    isLikely
      ? metadata !== undefined
      : [apiVersion, kind, metadata?.uid].every((field) => typeof field === "string");
  return (
    (isLikely && startsWith(value, CBOR)) || decoded(value, { protobuf: () => true, json: isObject }) === true
  );
}

function decoded<T>(
  value: Uint8Array,
  read: { readonly protobuf: (object: Uint8Array) => T; readonly json: (object: JsonObject) => T },
): T | undefined {
  try {
    if (startsWith(value, PROTOBUF))
      return read.protobuf(bytesOf(value.subarray(PROTOBUF.length), FIELD.envelope.object));
    return startsWith(value, "{") ? read.json(JSON.parse(textOf(value)) as JsonObject) : undefined;
  } catch {
    return undefined; // no object of Kubernetes
  }
}

function startsWith(value: Uint8Array, start: string): boolean {
  return binaryString(value.subarray(0, start.length)) === start;
}

/** Returns no bytes if the message lacks the field. */
function bytesOf(message: Uint8Array, wanted: number): Uint8Array {
  return fieldsOf(message, wanted).find((field) => typeof field !== "number") ?? new Uint8Array(0);
}

/** Returns all values of a field. @throws The bytes are no message. */
function fieldsOf(message: Uint8Array, wanted: number): (Uint8Array | number)[] {
  const [reader, found] = [new Reader(message), new Array<Uint8Array | number>()];
  while (reader.pos < reader.len) {
    const tag = reader.uint32();
    if (tag === wanted * 8 + LENGTH_DELIMITED) found.push(reader.bytes());
    else if (tag === wanted * 8 + VARINT) found.push(reader.int32());
    else reader.skipType(tag & 7);
  }
  return found;
}
