"""Build HTTP clients that reach a server as Pulumi's providers do: with Go's proxy rules and the system's CAs."""

import ssl
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache
from typing import Any, Generic, TypeVar

import httpx

from talos_stacks.clients.proxy_rules import proxy_for

_Transport = TypeVar("_Transport", httpx.HTTPTransport, httpx.AsyncHTTPTransport)


def async_client(*, verify: ssl.SSLContext | bool | None = None, **options: Any) -> httpx.AsyncClient:
    """Return a client with the ``options`` of httpx. ``verify`` is a result of ``provider_verification``."""
    if verify is None:
        verify = provider_verification(insecure=False)
    return httpx.AsyncClient(transport=_AsyncRouter(httpx.AsyncHTTPTransport, verify), trust_env=False, **options)


def blocking_client(**options: Any) -> httpx.Client:
    """Return a blocking client with the ``options`` of httpx."""
    router = _BlockingRouter(httpx.HTTPTransport, provider_verification(insecure=False))
    return httpx.Client(transport=router, trust_env=False, **options)


def node_client(transport: httpx.AsyncBaseTransport, **options: Any) -> httpx.AsyncClient:
    """Return a client for a cluster's own API, which has its own CA and is never reached through a proxy."""
    return httpx.AsyncClient(transport=transport, trust_env=False, **options)


def provider_verification(*, insecure: bool) -> ssl.SSLContext | bool:
    """Return the ``verify`` option of httpx that accepts the same certificates as a Pulumi provider.

    That means the system's CAs, because the bundle of httpx lacks private ones. It also means not the strict mode of
    Python 3.13, which rejects a CA without a key usage extension, such as that of Proxmox VE.

    Clients share the context, so do not change it.
    """
    return False if insecure else _system_context(ssl.get_default_verify_paths())


@lru_cache(maxsize=1)
def _system_context(_: ssl.DefaultVerifyPaths) -> ssl.SSLContext:
    """Load the system's CAs, which takes up to 0.1 s, once for each value of SSL_CERT_FILE and SSL_CERT_DIR.

    truststore asks the keychain of macOS. On Linux it would only read OpenSSL's files again for each connection.
    """
    if sys.platform == "darwin":
        import truststore  # slow to import on macOS

        context: ssl.SSLContext = truststore.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.set_default_verify_paths()
    else:
        context = ssl.create_default_context()
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


class _Router(Generic[_Transport]):
    """Chooses the proxy for each request, because a redirect or a service catalog can lead to another host."""

    def __init__(self, kind: type[_Transport], verify: ssl.SSLContext | bool) -> None:
        self._kind: type[_Transport] = kind
        self._verify = verify
        self._transports: dict[str | None, _Transport] = {}

    def _select(self, url: httpx.URL) -> _Transport:
        proxy = proxy_for(str(url))
        if proxy not in self._transports:
            try:
                self._transports[proxy] = self._kind(verify=self._verify, proxy=self._parse(proxy) if proxy else None)
            except ImportError:
                raise _proxy_error(url, "names a SOCKS proxy, which needs the Python package socksio") from None
            except (ValueError, httpx.InvalidURL):
                raise _proxy_error(url, "is not a URL such as http://proxy.example.net:3128") from None
        return self._transports[proxy]

    def _parse(self, proxy: str) -> httpx.Proxy:
        has_tls = httpx.URL(proxy).scheme == "https"
        return httpx.Proxy(proxy, ssl_context=httpx.create_ssl_context(self._verify) if has_tls else None)


class _AsyncRouter(_Router[httpx.AsyncHTTPTransport], httpx.AsyncBaseTransport):
    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        transport = self._select(request.url)
        with _naming_proxy(request.url):
            return await transport.handle_async_request(request)

    async def aclose(self) -> None:
        for transport in self._transports.values():
            await transport.aclose()


class _BlockingRouter(_Router[httpx.HTTPTransport], httpx.BaseTransport):
    def handle_request(self, request: httpx.Request) -> httpx.Response:
        transport = self._select(request.url)
        with _naming_proxy(request.url):
            return transport.handle_request(request)

    def close(self) -> None:
        for transport in self._transports.values():
            transport.close()


@contextmanager
def _naming_proxy(url: httpx.URL) -> Iterator[None]:
    """Name the proxy in a connection error, so that its answer is not taken for the server's."""
    try:
        yield
    except (httpx.ProxyError, httpx.ConnectError) as error:
        if not proxy_for(str(url)):
            raise
        raise _proxy_error(url, f"names a proxy through which the connection failed ({error})") from None


def _proxy_error(url: httpx.URL, problem: str) -> httpx.ProxyError:
    """Return an error without the variable's value, which may contain a password."""
    return httpx.ProxyError(f"{url.scheme.upper()}_PROXY {problem}; to connect directly, add {url.host} to NO_PROXY")
