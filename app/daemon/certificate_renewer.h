// SPDX-License-Identifier: Apache-2.0
// Keeps the certificate, trust bundle, server addresses and gossip keys of an enrolled agent current. It
// works on its own thread, so the agent starts and recovers its tasks even if the certificate has expired and
// no server is reachable.
#pragma once
#include <condition_variable>
#include <functional>
#include <future>
#include <mutex>
#include <optional>
#include <thread>

#include "daemon/credential_sources.h"
#include "server-lite/server.h"

namespace drover::daemon {

class CertificateRenewer {
 public:
    // Loads the stored files into the agent's identity, or `unsaved` if that is not null.
    using Load = std::function<Status(const IssuedCredentials* unsaved)>;

    // Renews at once, because the CA or the agent's addresses may have changed while it was down.
    CertificateRenewer(EnrolledAgent parts, Load load);
    ~CertificateRenewer();  // cancels a request in progress

    // These are thread-safe.
    void renew_soon();
    void set_discovered(const std::vector<std::string>& addresses) { sources_.set_discovered(addresses); }
    // Returns true if the certificate in use could not be stored, and nobody has replaced the file since.
    bool files_are_outdated();

 private:
    using Offers = std::vector<Result<IssuedCredentials>>;

    void run();
    Status renew();
    Offers collect_offers() const;
    Result<IssuedCredentials> checked(Result<IssuedCredentials> offer) const;
    Status fall_back(Offers offers);
    Status install(const IssuedCredentials& credentials);
    void connect(const cluster::EnrollResponse& response);
    std::string read_certificate_file() const;
    // Returns early if a renewal becomes necessary, and returns false if the renewer is stopping.
    bool sleep(int64_t ns);

    const EnrolledAgent agent_;
    const Load load_;
    http::Canceller canceller_;
    CredentialSources sources_{agent_, canceller_};
    server::ClusterView view_;  // as of the start of the last attempt
    bool removed_ = false;      // the leader's last answer was a refusal
    std::future<void> joining_;
    std::condition_variable wake_;
    std::mutex mutex_;  // guards the next two members
    bool requested_ = false;
    std::optional<std::string> outdated_file_;
    std::thread thread_;  // last, since it uses the other members
};

}  // namespace drover::daemon
