"""Certificates, proxies and connections."""

import re
import shutil
import ssl
import urllib.request

from halod import Halod

from running import Relay, add_jobs, background, data, raised, until


def test_an_untrusted_certificate_is_logged_until_it_is_installed(host, connect, monkeypatch, tmp_path, caplog):
    url, certificate = host("node-with-tls")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "roots.pem"))
    client, got = connect(url), []
    assert isinstance(raised(client.history, "a").__cause__.reason, ssl.SSLCertVerificationError)
    publishing = background(client.publish, "a", 1, None, 120)
    background(lambda: got.append(next(client.subscribe("a", after="start"))))
    until(lambda: all(re.search(f"WARNING.*{what}.*certificate", caplog.text) for what in ("publish", "subscription")))
    shutil.copy(certificate, tmp_path / "roots.pem")
    assert data(until(lambda: got)) == [1]
    publishing.join()


def test_the_proxy_of_the_environment_is_used_and_its_connection_is_kept(host, serve, connect, monkeypatch):
    url, certificate = host("node-with-tls")
    proxy, client = serve(Relay(url)), connect(url)
    monkeypatch.setenv("SSL_CERT_FILE", certificate)
    monkeypatch.setenv("https_proxy", proxy.url.removeprefix("http://"))
    for n in range(20):
        client.publish("a", n)
    assert next(client.subscribe("a", last=1))["data"] == 19
    assert 0 < len(proxy.requests) < 10


def test_no_proxy_and_redirects_are_obeyed_and_the_client_names_itself(url, dead_url, fake_node, connect, monkeypatch):
    monkeypatch.setenv("http_proxy", dead_url)
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    names = set()
    client = connect(
        fake_node(lambda request: names.add(request.headers["User-Agent"]) or (307, "", ("Location", url + request.path)))
    )
    assert client.history("a") == []
    assert f"a redirect to {url}/v1/publish" in str(raised(client.publish, "a", 1))
    assert names == {"halod-python"}


def test_what_the_app_has_installed_in_urllib_applies(host, serve, monkeypatch):
    url, certificate = host("node-with-tls")
    proxy, context = serve(Relay(url)), ssl.create_default_context(cafile=certificate)
    for proxies in ({}, {"https": proxy.url}):
        opener = urllib.request.build_opener(urllib.request.HTTPSHandler(context=context), urllib.request.ProxyHandler(proxies))
        monkeypatch.setattr("urllib.request._opener", opener)
        Halod(url).publish("a", 1)
        assert bool(proxy.requests) == bool(proxies)


def test_a_stream_that_a_firewall_has_forgotten_is_replaced(url, serve, connect, caplog):
    caplog.set_level("INFO", "halod")
    firewall = serve(Relay(url))
    messages = connect(firewall.url).subscribe("a", after="start")
    for n in (1, 2):
        Halod(url).publish("a", n)
        assert next(messages)["data"] == n
        firewall.forgotten = len(firewall.requests)
    assert "the stream is silent" in caplog.text


def test_a_read_that_a_balancer_loses_is_sent_again(url, serve, connect):
    balancer = serve(Relay(url))
    balancer.forgotten = 1
    assert connect(balancer.url).history("a") == []


def test_forked_children_do_not_use_the_connections_of_their_parent(url, python):
    code = """
        halod.publish("a", 1)
        child = os.fork()
        say(all(halod.publish(f"of:{child}", n, patience=0)["channel"] == f"of:{child}" for n in range(100)))
        if child: os.wait()"""
    assert python(code, url).ended() == [True, True]


def test_gevent_may_patch_a_process_that_has_published_and_use_native_threads(host, python):
    url, certificate = host("node-with-tls")
    code = """
        halod.publish("a", 1)
        import gevent.monkey; gevent.monkey.patch_all()
        halod.publish("a", 2)
        gevent.get_hub().threadpool.apply(halod.publish, ("a", 3))
        say([m["data"] for m in halod.history("a")])"""
    assert python(code, url, SSL_CERT_FILE=certificate).ended() == [[1, 2, 3]]


def test_greenlets_share_a_client(url, python):
    code = """
        def echo(channel):
            stop = threading.Event()
            messages = halod.subscribe(channel, stop=stop)
            with halod.writable(channel) as stream: stream.write(channel)
            text = next(messages)["data"]
            gevent.spawn_later(0.1, stop.set)
            list(messages)
            return text
        say([greenlet.get() for greenlet in [gevent.spawn(echo, name) for name in "abc"]])
        stop = threading.Event()
        halod.consume("work", lambda m: stop.set() or say(m["data"]), match="job:*", stop=stop)"""
    add_jobs(url, 1)
    assert python(code, url, first="import gevent.monkey; gevent.monkey.patch_all()").ended() == [["a", "b", "c"], 0]
