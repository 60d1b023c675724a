/* server - requests to the gateway, with the key of this tab. */

const storageName = "knarr-key";

export const key = {
    get: () => sessionStorage.getItem(storageName),
    set: (text) => sessionStorage.setItem(storageName, text),
    forget: () => sessionStorage.removeItem(storageName),
};

/* A header takes only Latin-1, and fetch() would fail with any other key as if the server were away. */
export const isKeySendable = () => !/[^\x20-\x7e\xa0-\xff]/.test(key.get() ?? "");

export function headers() {
    return key.get() ? { "X-API-Key": key.get() } : {};
}

export class HttpError extends Error {
    constructor(status, message, details) {
        super(message);
        this.status = status;
        this.details = details;
    }
}

/* Return the message of an error answer, whatever its form. */
export function reason(status, text) {
    try {
        return JSON.parse(text).error.message;
    } catch {
        return `the server answered ${status}`;
    }
}

export async function fetchRaw(method, path, query, body, more, signal) {
    const url = path + (query ? `?${new URLSearchParams(query)}` : "");
    const options = { method, headers: { ...headers(), ...more }, cache: "no-store", signal };

    if (body) {
        options.body = JSON.stringify(body);
        options.headers["Content-Type"] = "application/json";
    }
    const answer = await fetch(url, options);
    if (!answer.ok) {
        const details = await answer.clone().json().then((all) => all.error?.details, () => undefined);

        throw new HttpError(answer.status, reason(answer.status, await answer.text()), details);
    }
    return answer;
}

export async function fetchResult(method, path, query, body, signal) {
    return (await (await fetchRaw(method, path, query, body, null, signal)).json()).result;
}
