/** Encodes a DER value. Its content must have fewer than 65,536 bytes. */
export function derValue(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  return Buffer.concat([Buffer.from([tag, 0x82, content.length >> 8, content.length & 0xff]), content]);
}

/** Returns a time as UTCTime or, with four digits for the year, as GeneralizedTime. */
export function derTime(text: string): Buffer {
  return derValue(text.length === 13 ? 0x17 : 0x18, Buffer.from(text, "latin1"));
}

/** Returns a CRL in DER, with a dummy signature. */
export function sampleRevocations(serials: readonly string[], nextUpdate?: string): Buffer {
  const issuedAt = derTime("200101000000Z");
  const entries = serials.map((serial) =>
    derValue(0x30, derValue(0x02, Buffer.from(serial, "hex")), issuedAt),
  );
  const list = [
    ...[derValue(0x30), derValue(0x30), issuedAt],
    ...(nextUpdate === undefined ? [] : [derTime(nextUpdate)]),
    ...(entries.length === 0 ? [] : [derValue(0x30, ...entries)]),
  ];
  return derValue(0x30, derValue(0x30, ...list), derValue(0x30));
}
