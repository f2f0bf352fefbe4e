/** Lets a command open a bucket with the files that a service uses for it, so that nobody has to look them up during a disaster. */
import { access } from "node:fs/promises";
import { resolve } from "node:path";
import * as z from "zod";

/** Paths and a name, never a secret. */
export const S3_FILES = z.object({
  credentialsFile: z.string().optional(),
  profile: z.string().optional(),
  caBundle: z.string().optional(),
});

export type S3Files = Readonly<z.infer<typeof S3_FILES>>;

/** With one of these, the operator has chosen the credentials. */
const OWN_CREDENTIALS = [
  "AWS_ACCESS_KEY_ID",
  "AWS_PROFILE",
  "AWS_SHARED_CREDENTIALS_FILE",
  "AWS_WEB_IDENTITY_TOKEN_FILE",
];

/** Returns the files that these variables name, or `undefined` if there are none. */
export function s3FilesIn(env: NodeJS.ProcessEnv): S3Files | undefined {
  const { AWS_SHARED_CREDENTIALS_FILE: credentials, AWS_PROFILE: profile, AWS_CA_BUNDLE: bundle } = env;
  if (!credentials && !bundle) return undefined;
  return {
    ...(credentials && { credentialsFile: resolve(credentials), ...(profile && { profile }) }),
    ...(bundle && { caBundle: resolve(bundle) }),
  };
}

/** Sets the variables of the AWS tools until the result is disposed of. The operator's own variables stay, and missing files are left out. */
export async function useS3Files(files: S3Files | undefined, env = process.env): Promise<Disposable> {
  const { caBundle } = files ?? {};
  const added = {
    ...(!OWN_CREDENTIALS.some((name) => env[name]) && (await keysIn(files ?? {}))),
    ...(caBundle && !env["AWS_CA_BUNDLE"] && (await isReadable(caBundle)) && { AWS_CA_BUNDLE: caBundle }),
  };
  Object.assign(env, added);
  return { [Symbol.dispose]: () => Object.keys(added).forEach((name) => delete env[name]) };
}

/** Takes only the keys. Such a file can also name a program to run, and root must not run what the service's user has written. */
async function keysIn({ credentialsFile, profile = "default" }: S3Files): Promise<NodeJS.ProcessEnv> {
  if (credentialsFile === undefined) return {};
  const { loadSharedConfigFiles } = await import("@smithy/core/config");
  const paths = { filepath: credentialsFile, configFilepath: credentialsFile };
  const profiles = await loadSharedConfigFiles({ ...paths, ignoreCache: true });
  const { aws_access_key_id, aws_secret_access_key, aws_session_token } =
    profiles.credentialsFile[profile] ?? {};
  if (!aws_access_key_id || !aws_secret_access_key) return {};
  return {
    AWS_ACCESS_KEY_ID: aws_access_key_id,
    AWS_SECRET_ACCESS_KEY: aws_secret_access_key,
    ...(aws_session_token && { AWS_SESSION_TOKEN: aws_session_token }),
  };
}

function isReadable(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
