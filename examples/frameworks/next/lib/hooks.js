// This example believes a cookie. A real app checks its session here.
export function authenticate(request) {
  const user = request.headers.cookie?.match(/\buser=(\w+)/)?.[1];
  return { user: user ?? 'guest' };
}

export function onPublish(who, _channel, data) {
  return { text: `${who.user} says ${data.text}` };
}
