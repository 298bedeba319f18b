//! Whether kubectl takes a proxy from the environment, as Go's `http.ProxyFromEnvironment` decides that.

use std::net::IpAddr;

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;

/// `variable` returns a variable of the environment.
pub(crate) fn uses_proxy_variable(server: &str, variable: impl Fn(&str) -> Option<String>) -> bool {
    let Ok(server) = server.parse::<Uri>() else { return false };
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']);
    if host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()) {
        return false;
    }
    let [http, https, exceptions] = ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"].map(|name| {
        let upper_case = variable(name).filter(|value| !value.is_empty());
        upper_case.or_else(|| variable(&name.to_lowercase())).unwrap_or_default()
    });
    exceptions != "*"
        && Matcher::builder().http(http).https(https).no(exceptions).build_lossy().intercept(&server).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxy_applies_without_an_exception() {
        for (server, variables, want) in [
            ("https://api.example.com/k8s", "", false),
            ("https://api.example.com/k8s", "HTTPS_PROXY=proxy.example.com:3128", true),
            ("https://api.example.com", "HTTPS_PROXY= https_proxy=socks5://localhost:1080", true),
            ("https://api.example.com", "HTTP_PROXY=localhost:3128", false),
            ("https://api.example.com", "HTTPS_PROXY=localhost:3128 no_proxy=other,.example.com", false),
            ("https://192.0.2.1:6443", "HTTPS_PROXY=localhost:3128 NO_PROXY=192.0.2.0/24", false),
            ("https://192.0.2.1:6443", "HTTPS_PROXY=localhost:3128 NO_PROXY=*", false),
            ("https://[::1]:6443", "HTTPS_PROXY=localhost:3128", false),
        ] {
            let variable = |name: &str| {
                variables.split(' ').find_map(|one| Some(one.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
            };
            assert_eq!(uses_proxy_variable(server, variable), want, "{server} {variables}");
        }
    }
}
